// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Renders the site settings in the form that a Talos version reads.
 *
 * The settings are defaults. A mirror, time source or proxy that a configuration already has is
 * kept, because merging would append to its lists, and Talos refuses two forms of one setting.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { SERVER_TUNNEL_ADDRESS } from "../../lib/base/tunnel.ts";
import { writeYaml, type YamlValue } from "../../lib/lang/yaml/write.ts";
import { type Contract, since } from "./contract.ts";
import { type ConfigDocument, configFacts, parseDocuments } from "./documents.ts";
import { applyPatches } from "./patch/patch.ts";
import { MAIN_KIND } from "./schema/schema.ts";

/** The mirror of one registry. */
export interface SiteMirror {
  /** A host, or `*` for all registries. */
  readonly registry: string;
  readonly endpoints: readonly string[];
  readonly overridePath: boolean;
  readonly skipFallback: boolean;
}

/** An HTTP proxy. Its password is the secret {@linkcode PROXY_SECRET}. */
export interface SiteProxy {
  readonly url: string;
  readonly username: string;
  /** Empty without a password. */
  readonly passwordRevision: string;
  readonly noProxy: readonly string[];
  readonly forServer: boolean;
}

/** The settings that all machines of a site share. */
export interface SiteSettings {
  readonly caBundle: string;
  readonly mirrors: readonly SiteMirror[];
  readonly timeServers: readonly string[];
  readonly proxy?: SiteProxy | undefined;
}

/** A configuration document as a plain value. */
export type PlainDocument = Readonly<Record<string, YamlValue>>;

/** The secret that holds the proxy's password. Users cannot give a secret this name. */
export const PROXY_SECRET = "_site-proxy";

const PASSWORD = `$(secret:@${PROXY_SECRET})`;

/** Node addresses are not listed one by one: adding a node would reconfigure all others. */
const ALWAYS_BYPASSED = [
  "localhost",
  "127.0.0.0/8",
  "::1",
  "10.0.0.0/8",
  "172.16.0.0/12",
  "192.168.0.0/16",
  "169.254.0.0/16",
  "fc00::/7",
  SERVER_TUNNEL_ADDRESS,
  ".svc",
];

/** The trust store of Talos before 1.8. */
const OLD_TRUST_STORE = "/etc/ssl/certs/ca-certificates";

type Tree = Readonly<Record<string, unknown>>;

function treeOf(value: unknown, ...path: string[]): Tree {
  const tree = typeof value === "object" && value !== null ? value as Tree : {};
  const [first, ...rest] = path;
  return first === undefined ? tree : treeOf(tree[first], ...rest);
}

function valueOf(documents: readonly ConfigDocument[], wanted: string, ...path: string[]): Tree {
  return treeOf(documents.find(({ kind }) => kind === wanted)?.value, ...path);
}

function documentOf(kind: string, fields: PlainDocument): PlainDocument {
  return { apiVersion: "v1alpha1", kind, ...fields };
}

/**
 * Adds the site settings to a complete configuration. A proxy's password is left as a reference.
 *
 * @throws CodedError `invalidArgument` if a patch refers to that password.
 */
export function withSite(config: string, site: SiteSettings, contract: Contract): string {
  if (config.includes(PASSWORD)) {
    throw new CodedError("invalidArgument", `a config patch must not contain "${PASSWORD}"`);
  }
  const patches = sitePatches(site, contract, parseDocuments(config));
  return patches.length === 0 ? config : applyPatches(config, patches.map((p) => writeYaml(p)));
}

/**
 * The documents for a machine without a complete configuration. Settings that its Talos version
 * reads only from the main document are left out.
 */
export function siteDocuments(site: SiteSettings, contract: Contract): PlainDocument[] {
  return sitePatches(site, contract, []).filter((patch) => "kind" in patch);
}

/** The settings for places that anyone may read, which cannot use a proxy with a password. */
export function withoutPassword(site: SiteSettings): SiteSettings {
  return site.proxy?.passwordRevision ? { ...site, proxy: undefined } : site;
}

function sitePatches(
  site: SiteSettings,
  contract: Contract,
  present: readonly ConfigDocument[],
): PlainDocument[] {
  return [
    ...site.caBundle === "" ? [] : [trustPatch(site.caBundle, contract)],
    ...site.mirrors.filter(({ registry }) => !hasMirror(present, registry))
      .map((mirror) => mirrorPatch(mirror, contract)),
    ...timePatches(site.timeServers, contract, present),
    ...site.proxy === undefined ? [] : proxyPatches(site.proxy, contract, present),
  ];
}

/** The document with the site's CA certificates. */
export function trustDocument(certificates: string): PlainDocument {
  return documentOf("TrustedRootsConfig", { name: "batuta-site", certificates });
}

function trustPatch(content: string, contract: Contract): PlainDocument {
  if (since(contract, 8)) return trustDocument(content);
  const file = { path: OLD_TRUST_STORE, op: "append", permissions: 0o644, content };
  return { machine: { files: [file] } };
}

function mirrorPatch(mirror: SiteMirror, contract: Contract): PlainDocument {
  const { registry, endpoints } = mirror;
  const path = mirror.overridePath && since(contract, 3) ? { overridePath: true } : {};
  const fallback = mirror.skipFallback && since(contract, 9) ? { skipFallback: true } : {};
  if (!since(contract, 12)) {
    const mirrors = { [registry]: { endpoints, ...path, ...fallback } };
    return { machine: { registries: { mirrors } } };
  }
  return documentOf("RegistryMirrorConfig", {
    name: registry,
    endpoints: endpoints.map((url) => ({ url, ...path })),
    ...fallback,
  });
}

function timePatches(
  servers: readonly string[],
  contract: Contract,
  present: readonly ConfigDocument[],
): PlainDocument[] {
  const old = valueOf(present, MAIN_KIND, "machine", "time");
  const own = valueOf(present, "TimeSyncConfig");
  const isChosen = timeServersOf(present).length > 0 || old.disabled === true ||
    own.enabled === false || "ptp" in own;
  if (servers.length === 0 || isChosen) return [];
  return "kind" in own || since(contract, 12) && Object.keys(old).length === 0
    ? [documentOf("TimeSyncConfig", { ntp: { servers } })]
    : [{ machine: { time: { servers } } }];
}

function proxyPatches(
  proxy: SiteProxy,
  contract: Contract,
  present: readonly ConfigDocument[],
): PlainDocument[] {
  const own = valueOf(present, "EnvironmentConfig");
  const given = { ...valueOf(present, MAIN_KIND, "machine", "env"), ...treeOf(own.variables) };
  if (Object.keys(given).some((name) => /^https?_proxy$/i.test(name))) return [];
  const bypassed = [given.no_proxy, given.NO_PROXY].flatMap((list) => `${list ?? ""}`.split(","));
  const env = proxyVariables(proxy, [...clusterAddressesOf(present), ...bypassed]);
  // Go programs read the upper-case name first.
  const variables = "NO_PROXY" in given ? { ...env, NO_PROXY: env.no_proxy } : env;
  return "kind" in own || since(contract, 13)
    ? [documentOf("EnvironmentConfig", { variables })]
    : [{ machine: { env: variables } }];
}

/** The environment variables that select a proxy. */
export function proxyVariables(
  { url, username, passwordRevision, noProxy }: SiteProxy,
  bypassed: readonly string[] = [],
): Record<"http_proxy" | "https_proxy" | "no_proxy", string> {
  const user = encodeURIComponent(username) + (passwordRevision === "" ? "" : `:${PASSWORD}`);
  const [scheme, host] = url.split("://");
  const address = user === "" ? url : `${scheme}://${user}@${host}`;
  const hosts = [...ALWAYS_BYPASSED, ...noProxy, ...bypassed].map((host) => host.trim());
  const list = [...new Set(hosts)].filter((host) => host !== "").join();
  return { http_proxy: address, https_proxy: address, no_proxy: list };
}

function clusterAddressesOf(documents: readonly ConfigDocument[]): string[] {
  const network = {
    ...valueOf(documents, MAIN_KIND, "cluster", "network"),
    ...valueOf(documents, "KubeNetworkConfig"),
  };
  const endpoint = URL.parse(configFacts(documents).endpoint ?? "")?.hostname ?? "";
  return [
    ...textsOf(network.podSubnets),
    ...textsOf(network.serviceSubnets),
    ...network.dnsDomain ? [`.${network.dnsDomain}`] : [],
    endpoint.replace(/^\[|\]$/g, ""),
  ];
}

function textsOf(value: unknown): string[] {
  return Array.isArray(value) ? value.map(String) : [];
}

/** Whether a configuration has a mirror for the registry. */
export function hasMirror(documents: readonly ConfigDocument[], registry: string): boolean {
  const old = valueOf(documents, MAIN_KIND, "machine", "registries", "mirrors");
  return Object.hasOwn(old, registry) ||
    documents.some(({ kind, name }) => kind === "RegistryMirrorConfig" && name === registry);
}

function timeServersOf(documents: readonly ConfigDocument[]): string[] {
  return [
    ...textsOf(valueOf(documents, MAIN_KIND, "machine", "time").servers),
    ...textsOf(valueOf(documents, "TimeSyncConfig", "ntp").servers),
  ];
}
