// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compares a valid configuration with this host: directories, keys, certificates and ports. The
 * findings are warnings, because the server may run later, elsewhere or as another user.
 *
 * @module
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { dirname } from "node:path";
import { formatError } from "../../lib/base/errors.ts";
import { readKeyFile } from "../../lib/base/text_file.ts";
import { formatHostPort, type HostPort } from "../../lib/lang/host_port.ts";
import { normalizeKey } from "../../lib/rpc/stream/tls.ts";
import { apiHostOf, formerApiHostsOf, secureJoinHostsOf } from "./api_url.ts";
import { refuseBoltFile } from "./bolt_file.ts";
import { readCaBundle } from "./ca_bundle.ts";
import { kubernetesProxyAddressOf } from "./kubernetes_proxy_section.ts";
import type { Config } from "./parse_config.ts";
import { readStateKeys } from "./state_key.ts";

const EXPIRY_WARNING_MS = 14 * 86_400_000;

/** Probed in place of all interfaces: it conflicts with such a socket too, and exposes nothing. */
const LOOPBACK = "127.0.0.1";

/** A check of one setting. It returns a warning, or throws the reason for one. */
type Check = readonly [setting: string, run: () => string | void];

/**
 * Returns a warning for each setting that would fail on this host. Nothing is left behind.
 *
 * @param configDirectory Searched for systemd credentials, unless `CREDENTIALS_DIRECTORY` is set.
 */
export function checkHost(config: Config, configDirectory: string, nowMs: number): string[] {
  const checks = [
    ...fileChecks(config),
    ...keyChecks(config, configDirectory),
    ...certificateChecks(config, nowMs),
    ...caBundleChecks(config),
    ...portChecks(config),
  ];
  return checks.flatMap(([setting, run]) => {
    try {
      const warning = run();
      return warning ? [`${setting}: ${warning}`] : [];
    } catch (error) {
      return [`${setting}: ${formatError(error)}`];
    }
  });
}

function fileChecks({ state, machineStore, wireguard, audit, etcdBackup }: Config): Check[] {
  const files = {
    "state.sqlite.path": state.kind === "sqlite" ? state.sqlite.path : undefined,
    "machineStore.path": wireguard.enabled ? machineStore.path : undefined,
    "audit.path": audit.path,
  };
  const checks = Object.entries(files).flatMap(([setting, path]): Check[] =>
    path === undefined || path === ":memory:" ? [] : [[setting, () => {
      refuseBoltFile(path);
      return checkDirectory(dirname(path));
    }]]
  );
  const { folder } = etcdBackup;
  if (folder !== undefined) checks.push(["etcdBackup.folder", () => checkDirectory(folder)]);
  return checks;
}

function checkDirectory(path: string): string | void {
  try {
    Deno.removeSync(Deno.makeTempFileSync({ dir: path, prefix: ".check-" }));
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return `directory "${path}" does not exist`;
    return `this user cannot write to directory "${path}": ${formatError(error)}`;
  }
}

function keyChecks({ state: { key } }: Config, configDirectory: string): Check[] {
  return [["state.key", () => {
    readStateKeys(key, {
      env: (name) =>
        Deno.env.get(name) ?? (name === "CREDENTIALS_DIRECTORY" ? configDirectory : undefined),
      readFile: readKeyFile,
    });
    if (key.file === undefined || ((Deno.statSync(key.file).mode ?? 0) & 0o007) === 0) return;
    return `all users can access "${key.file}"; set its mode to 0600`;
  }]];
}

function certificateChecks(config: Config, nowMs: number): Check[] {
  const joinHost = config.machineApiAdvertisedUrl.host;
  const pairs = [
    ["api.tls", config.api.tls, [apiHostOf(config), ...formerApiHostsOf(config)]],
    ["siderolink.tls", config.siderolink.tls, [joinHost, ...secureJoinHostsOf(config)]],
    ["workloadProxy.tls", config.workloadProxy.tls, []],
    ["discovery.tls", config.discovery.tls, []],
    ["registry.tls", config.registry.tls, []],
    ["state.etcd", config.state.etcd, []],
  ] as const;
  const authorities = {
    "api.tls.certificateAuthority": config.api.tls.certificateAuthority,
    "acme.directoryCa": config.acme.directoryCa,
    "state.etcd.certificateAuthority": config.state.etcd.certificateAuthority,
  };
  return [
    ...pairs.flatMap(([setting, { certificate, key }, hosts]): Check[] =>
      certificate === undefined || key === undefined
        ? []
        : [[setting, () => checkCertificate(certificate, key, hosts, nowMs)]]
    ),
    ...Object.entries(authorities).flatMap(([setting, path]): Check[] =>
      path === undefined ? [] : [[setting, () => void readCertificate(path)]]
    ),
  ];
}

function caBundleChecks(config: Config): Check[] {
  return (["site", "outbound"] as const).flatMap((section): Check[] => {
    const path = config[section].caBundle;
    return path ? [[`${section}.caBundle`, () => void readCaBundle(path, section)]] : [];
  });
}

function readCertificate(path: string): X509Certificate {
  const text = readKeyFile(path);
  const start = text.indexOf("-----BEGIN CERTIFICATE-----");
  if (start < 0) throw new Error(`"${path}" contains no PEM certificate`);
  return new X509Certificate(text.slice(start));
}

function checkCertificate(
  path: string,
  keyPath: string,
  hosts: readonly string[],
  nowMs: number,
): string | void {
  const leaf = readCertificate(path);
  if (!leaf.checkPrivateKey(createPrivateKey(normalizeKey(readKeyFile(keyPath))))) {
    return `"${keyPath}" is not the key of certificate "${path}"`;
  }
  const endMs = Date.parse(leaf.validTo);
  const end = new Date(endMs).toISOString();
  if (endMs <= nowMs) return `certificate "${path}" expired at ${end}`;
  if (Date.parse(leaf.validFrom) > nowMs) return `certificate "${path}" is not valid yet`;
  const host = hosts.find((host) =>
    !(isIP(host) === 0 ? leaf.checkHost(host) : leaf.checkIP(host))
  );
  if (host !== undefined) return `certificate "${path}" is not valid for "${host}"`;
  if (endMs - nowMs < EXPIRY_WARNING_MS) return `certificate "${path}" expires soon, at ${end}`;
}

function portChecks(config: Config): Check[] {
  const { api, siderolink, workloadProxy, wireguard, acme } = config;
  const addresses = Object.entries({
    "api.bindAddress": api.bindAddress,
    "siderolink.bindAddress": siderolink.bindAddress,
    "kubernetesProxy.bindAddress": kubernetesProxyAddressOf(config),
    ...(workloadProxy.domain !== undefined &&
      { "workloadProxy.bindAddress": workloadProxy.bindAddress }),
    ...(config.discovery.enabled && config.discovery.bindAddress !== undefined &&
      { "discovery.bindAddress": config.discovery.bindAddress }),
    ...(config.registry.enabled && { "registry.bindAddress": config.registry.bindAddress }),
    ...(config.netboot.enabled && { "netboot.bindAddress": config.netboot.bindAddress }),
    ...(acme.enabled && { "acme.bindAddress": acme.bindAddress }),
  }).filter(([, { port }]) => port !== 0);
  const checks = addresses.map(([setting, address], index): Check => [setting, () => {
    const same = addresses.slice(0, index).find(([, other]) => overlap(address, other));
    if (same !== undefined) return `port ${address.port} is also the port of ${same[0]}`;
    const { host, port } = address;
    const hostname = isWildcard(host) ? LOOPBACK : host;
    return checkPort(formatHostPort(address), () => Deno.listen({ hostname, port }));
  }]);
  if (config.ntp.enabled) {
    const { host, port } = config.ntp.bindAddress;
    const ntp = { transport: "udp", hostname: isWildcard(host) ? LOOPBACK : host, port } as const;
    checks.push([
      "ntp.bindAddress",
      () => checkPort(`UDP port ${port}`, () => Deno.listenDatagram(ntp)),
    ]);
  }
  if (!wireguard.enabled) return checks;
  const udp = { transport: "udp", hostname: LOOPBACK, port: wireguard.port } as const;
  return [...checks, [
    "wireguard.port",
    () => checkPort(`UDP port ${udp.port}`, () => Deno.listenDatagram(udp)),
  ]];
}

function isWildcard(host: string): boolean {
  return ["", "0.0.0.0", "::"].includes(host);
}

function overlap(a: HostPort, b: HostPort): boolean {
  return a.port === b.port && (a.host === b.host || isWildcard(a.host) || isWildcard(b.host));
}

function checkPort(address: string, listen: () => { close(): void }): string | void {
  try {
    listen().close();
  } catch (error) {
    if (error instanceof Deno.errors.AddrInUse) {
      return `${address} is in use, by the running server or by another program`;
    }
    return `this user cannot listen on ${address}: ${formatError(error)}`;
  }
}
