// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validation rules of the server configuration that involve more than one key. @module */

import { checkFormerUrls } from "./former_urls.ts";
import { formatHostPort, type HostPort } from "../../lib/lang/host_port.ts";
import { classifyHost, isSafeUrl } from "../../lib/lang/config/address.ts";
import type { ConfigDocument } from "./document.ts";
import type { Report } from "../../lib/lang/config/schema.ts";
import { hasIpHost } from "../../lib/lang/config/values.ts";
import { checkNetboot } from "./netboot_section.ts";
import { checkPermissions } from "./permissions_section.ts";
import { checkSite } from "./site_section.ts";
import type { KeySource } from "./state_key.ts";
import { checkRegistry } from "./registry_section.ts";
import { checkWorkloadProxy } from "./workload_proxy_section.ts";
import { KMS_PORT } from "../../lib/base/tunnel.ts";
import { DISCOVERY_PORT, REGISTRY_PORT } from "./tunnel_ports.ts";

/** A document from which all invalid values are missing. */
type Partially<T> = T extends readonly (infer I)[] ? readonly Partially<I>[]
  : T extends (...parameters: never[]) => unknown ? T
  : T extends object ? { readonly [K in keyof T]?: Partially<T[K]> | undefined }
  : T;

/** The document as far as it could be read. */
export type PartialDocument = Partially<ConfigDocument>;

function asHostPort(address: Partially<HostPort> | undefined): HostPort | undefined {
  const { host, port } = address ?? {};
  return host === undefined || port === undefined ? undefined : { host, port };
}

function checkPublicBind({ api, auth }: PartialDocument, report: Report): void {
  const address = asHostPort(api?.bindAddress);
  if (address === undefined || api?.allowPublicBind !== false) return;
  if (classifyHost(address.host) === "loopback") return;
  if (auth?.enabled === true) {
    if (api.tls?.enabled !== false) return;
    const rule = "must not be false when other hosts can reach api.bindAddress: passwords and " +
      "signed calls would be sent unencrypted; behind a proxy, api.allowPublicBind: true allows it";
    return report({ path: "api.tls.enabled", value: false, rule });
  }
  report({
    path: "api.bindAddress",
    value: formatHostPort(address),
    rule: "must be a loopback address: calls are not authenticated, so anyone who can connect " +
      "reads and writes the state; set auth.enabled: true, or api.allowPublicBind: true to accept this",
  });
}

const LOCAL: Readonly<Record<string, string>> = {
  loopback: "a loopback address",
  unspecified: "an unspecified address",
  linkLocal: "a link-local address",
};

function checkAdvertised(
  path: string,
  address: HostPort | undefined,
  listener: HostPort | undefined,
  report: Report,
): void {
  if (address === undefined) return;
  const local = LOCAL[classifyHost(address.host)];
  if (local === undefined) return;
  // A loopback listener may advertise a local address.
  if (listener !== undefined && classifyHost(listener.host) === "loopback") return;
  report({
    path,
    value: formatHostPort(address),
    rule: `must be an address that machines reach, not ${local}; ` +
      "siderolink.allowLocalAdvertised: true allows it for runs on a single host",
  });
}

function checkAddresses(document: PartialDocument, report: Report): void {
  const { siderolink, wireguard } = document;
  const endpoints = wireguard?.advertisedEndpoints ?? [];
  const allowed = siderolink?.allowLocalAdvertised !== false;
  if (!allowed) {
    checkAdvertised(
      "machineApiAdvertisedUrl",
      asHostPort(document.machineApiAdvertisedUrl),
      asHostPort(siderolink.bindAddress),
      report,
    );
    // The tunnel listens on every interface, so there is no local listener to advertise.
    checkAdvertised(
      "wireguard.advertisedEndpoint",
      asHostPort(wireguard?.advertisedEndpoint),
      undefined,
      report,
    );
    for (const [index, endpoint] of endpoints.entries()) {
      const path = `wireguard.advertisedEndpoints[${index}]`;
      checkAdvertised(path, asHostPort(endpoint), undefined, report);
    }
  }
}

function checkEndpointGiven(source: unknown, report: Report): void {
  const wireguard = child(source, "wireguard");
  const many = child(wireguard, "advertisedEndpoints");
  const given = child(wireguard, "advertisedEndpoint") ??
    (Array.isArray(many) ? many[0] : undefined);
  if (given !== undefined && given !== null) return;
  report({ path: "wireguard.advertisedEndpoint", value: undefined, rule: "is required" });
}

function child(value: unknown, name: string): unknown {
  return typeof value === "object" && value !== null
    ? (value as Record<string, unknown>)[name]
    : undefined;
}

function namedSources(source: KeySource): string[] {
  return (["env", "credential", "file"] as const).filter((name) => source[name] !== undefined);
}

function checkKeySource(path: string, source: KeySource, report: Report): void {
  const named = namedSources(source);
  if (named.length === 1) return;
  report({
    path,
    value: undefined,
    rule: "must name one of env, credential and file, where the key of the state comes from; it " +
      `names ${named.join(" and ") || "none"}`,
  });
}

type Etcd = NonNullable<NonNullable<PartialDocument["state"]>["etcd"]>;

function checkEtcd({ endpoints, child: own, ...tls }: Etcd, report: Report): void {
  if (own?.dataDirectory === undefined && own?.binary === undefined) {
    if (endpoints?.length !== 0) return;
    return report({
      path: "state.etcd.endpoints",
      value: [],
      rule: "must name at least one member, unless state.etcd.child.dataDirectory is given",
    });
  }
  if (own.dataDirectory === undefined) {
    const path = "state.etcd.child.dataDirectory";
    report({ path, value: undefined, rule: "is required with state.etcd.child.binary" });
  }
  if (endpoints !== undefined && endpoints.length > 0) {
    report({
      path: "state.etcd.endpoints",
      value: endpoints,
      rule: "must be empty when state.etcd.child is set, because the server then runs its own etcd",
    });
  }
  for (const name of ["certificateAuthority", "certificate", "key"] as const) {
    if (tls[name] === undefined) continue;
    report({
      path: `state.etcd.${name}`,
      value: tls[name],
      rule: "must be left out with state.etcd.child, which is reached over loopback without TLS",
    });
  }
}

function checkState({ state }: PartialDocument, report: Report): void {
  if (state?.kind === "etcd" && state.etcd !== undefined) checkEtcd(state.etcd, report);
  if (state?.boltdb?.path !== undefined && state.kind !== undefined && state.kind !== "boltdb") {
    report({ path: "state.boltdb", value: undefined, rule: 'needs state.kind "boltdb"' });
  }
  const { key } = state ?? {};
  // An in-memory state is never written to disk, so it needs no encryption key.
  const unused = state?.kind === "memory" && namedSources(key ?? {}).length === 0;
  if (key !== undefined && state?.kind !== undefined && !unused) {
    checkKeySource("state.key", key, report);
  }
  for (const [index, source] of (key?.previous ?? []).entries()) {
    checkKeySource(`state.key.previous[${index}]`, source, report);
  }
}

type Pair = { readonly certificate?: string | undefined; readonly key?: string | undefined };

function checkPair(path: string, pair: Pair | undefined, report: Report): void {
  if ((pair?.certificate === undefined) === (pair?.key === undefined)) return;
  const missing = pair?.key === undefined ? "key" : "certificate";
  report({
    path: `${path}.${missing}`,
    value: undefined,
    rule: "is required: certificate and key must be set together",
  });
}

function checkTls({ api, siderolink, state }: PartialDocument, report: Report): void {
  checkPair("api.tls", api?.tls, report);
  if (api?.tls?.enabled === false && api.tls.certificate !== undefined) {
    const rule = "must not be false when api.tls.certificate is set";
    report({ path: "api.tls.enabled", value: false, rule });
  }
  checkPair("siderolink.tls", siderolink?.tls, report);
  checkPair("state.etcd", state?.etcd, report);
}

function checkDiscovery({ discovery }: PartialDocument, report: Report): void {
  if (discovery?.enabled !== true) return;
  checkPair("discovery.tls", discovery.tls, report);
  if (discovery.tls?.certificate !== undefined && discovery.bindAddress === undefined) {
    const rule = "is required with discovery.tls: the port inside the tunnel has no TLS";
    report({ path: "discovery.bindAddress", value: undefined, rule });
  }
}

function checkTunnelPorts(document: PartialDocument, report: Report): void {
  const { first = Infinity, last = 0 } = document.loadBalancer?.portRange ?? {};
  const start = document.loadBalancer?.startPort;
  if (start !== undefined && last > 0 && (start < first || start > last)) {
    report({
      path: "loadBalancer.startPort",
      value: start,
      rule: `must be in loadBalancer.portRange, ${first}-${last}`,
    });
  }
  const services = [
    [document.discovery, DISCOVERY_PORT, "discovery service"],
    [document.kms, KMS_PORT, "KMS"],
    [document.registry, REGISTRY_PORT, "registry mirror"],
  ] as const;
  for (const [section, port, name] of services) {
    if (section?.enabled !== true || port < first || port > last) continue;
    const rule = `must not include ${port}, the port of the ${name}`;
    report({ path: "loadBalancer.portRange", value: `${first}-${last}`, rule });
  }
}

function checkAcme(document: PartialDocument, report: Report): void {
  const { acme, api, kubernetesProxy } = document;
  if (acme?.enabled !== true) return;
  const refuse = (path: string, value: unknown, rule: string): void =>
    report({ path, value, rule: `${rule} with acme.enabled` });
  if (api?.tls?.certificate !== undefined) {
    refuse("api.tls.certificate", api.tls.certificate, "must be left out");
  }
  if (api?.tls?.enabled === false) refuse("api.tls.enabled", false, "must not be false");
  if (!api?.advertisedUrl?.startsWith("https:")) {
    refuse("api.advertisedUrl", api?.advertisedUrl, 'must be a URL that begins with "https://"');
  }
  const urls = {
    "api.advertisedUrl": api?.advertisedUrl,
    "kubernetesProxy.advertisedUrl": acme.kubernetesProxy && kubernetesProxy?.advertisedUrl,
  };
  for (const [path, url] of Object.entries(urls)) {
    if (url && hasIpHost(url)) refuse(path, url, "must have a DNS name");
  }
  const { keyId, hmacKey } = acme.externalAccount ?? {};
  if ((keyId === undefined) !== (hmacKey === undefined)) {
    refuse("acme.externalAccount", undefined, "must have both keyId and hmacKey");
  }
}

function checkSso({ auth }: PartialDocument, source: unknown, report: Report): void {
  const has = (section: string, name: string): boolean =>
    Boolean(child(child(child(source, "auth"), section), name));
  const refuse = (path: string, rule: string): void => report({ path, value: undefined, rule });
  const [protocol, second] = ["oidc", "saml"].filter((section) =>
    Object.keys(child(child(source, "auth"), section) ?? {}).length > 0
  );
  if (second !== undefined) refuse("auth.saml", "must not be set together with auth.oidc");
  if (protocol === "oidc") {
    for (const name of ["issuer", "clientId"].filter((name) => !has("oidc", name))) {
      refuse(`auth.oidc.${name}`, "is required with auth.oidc");
    }
  } else if (protocol === "saml" && has("saml", "url") === has("saml", "metadata")) {
    refuse("auth.saml", "must have exactly one of url and metadata");
  }
  if (protocol !== undefined) {
    if (auth?.enabled !== false) return;
    report({ path: "auth.enabled", value: false, rule: `must be true with auth.${protocol}` });
    return;
  }
  if (auth?.createUsers?.domains?.length || auth?.createUsers?.labels?.length) {
    refuse("auth.createUsers", "needs auth.oidc or auth.saml");
  }
  if (auth?.localAccounts === false) {
    const rule = "must be true without auth.oidc or auth.saml: nobody could sign in";
    report({ path: "auth.localAccounts", value: false, rule });
  }
}

function checkSignIn(document: PartialDocument, source: unknown, report: Report): void {
  checkSso(document, source, report);
  const { api, auth } = document;
  const url = api?.advertisedUrl;
  if (!url?.startsWith("http:")) return;
  const hasTls = api?.tls?.enabled ?? (auth?.enabled || api?.tls?.certificate !== undefined);
  if (hasTls || (auth?.enabled && !isSafeUrl(url))) {
    const rule =
      'must begin with "https://" when the API uses TLS or users sign in from other hosts';
    report({ path: "api.advertisedUrl", value: url, rule });
  }
}

function checkFactory({ imageFactory }: PartialDocument, report: Report): void {
  const { baseUrl, pxeBaseUrl, sendCredentials, username, password } = imageFactory ?? {};
  if (sendCredentials === true && (!username || password === undefined)) {
    const rule = "needs imageFactory.username and imageFactory.password";
    report({ path: "imageFactory.sendCredentials", value: true, rule });
  }
  if (baseUrl === undefined || pxeBaseUrl !== "" || !hasIpHost(baseUrl)) return;
  report({
    path: "imageFactory.pxeBaseUrl",
    value: "",
    rule:
      'is required, since "pxe." before the IP address of imageFactory.baseUrl is not a valid host name',
  });
}

function reportRepeats(
  values: readonly (string | undefined)[],
  pathOf: (index: number) => string,
  report: Report,
): void {
  for (const [index, value] of values.entries()) {
    const first = values.indexOf(value);
    if (value === undefined || first === index) continue;
    report({ path: pathOf(index), value, rule: `must not repeat ${pathOf(first)}` });
  }
}

function checkLists({ talosVersions, infraProviders }: PartialDocument, report: Report): void {
  const versions = talosVersions ?? [];
  reportRepeats(
    versions.map(({ version }) => version),
    (index) => `talosVersions[${index}].version`,
    report,
  );
  reportRepeats(
    (infraProviders ?? []).map(({ id }) => id),
    (index) => `infraProviders[${index}].id`,
    report,
  );
  for (const [index, { kubernetes }] of versions.entries()) {
    if (kubernetes?.length !== 0) continue;
    const path = `talosVersions[${index}].kubernetes`;
    report({ path, value: [], rule: "must name at least one version" });
  }
}

/** Checks the rules that involve several keys. Values that are invalid on their own are skipped. */
export function checkRules(document: PartialDocument, source: unknown, report: Report): void {
  checkPublicBind(document, report);
  checkEndpointGiven(source, report);
  checkAddresses(document, report);
  checkState(document, report);
  checkFormerUrls(document, report);
  checkTls(document, report);
  checkDiscovery(document, report);
  checkTunnelPorts(document, report);
  checkAcme(document, report);
  checkSignIn(document, source, report);
  checkFactory(document, report);
  const { domain, bindAddress, tls } = document.workloadProxy ?? {};
  const proxy = { domain, host: bindAddress?.host, certificate: tls?.certificate, key: tls?.key };
  checkWorkloadProxy(proxy, document.auth?.enabled === true, report);
  checkLists(document, report);
  checkSite(document.site, source, report);
  checkPair("registry.tls", document.registry?.tls, report);
  checkRegistry(document.registry ?? {}, report);
  checkNetboot(source, report);
  checkPermissions(document.permissions?.allowedHosts, document.wireguard?.mode, report);
}
