// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Derives the API's public URL, TLS mode and certificate directory from the configuration.
 *
 * @module
 */

import { isIP } from "node:net";
import { dirname, join } from "node:path";
import { formatHostPort } from "../../lib/lang/host_port.ts";
import { classifyHost } from "../../lib/lang/config/address.ts";
import type { ConfigDocument } from "./document.ts";
import type { MachineApiUrl } from "../../lib/lang/config/values.ts";

type Settings = Omit<ConfigDocument, "talosVersions" | "state" | "imageFactory">;

/** Whether the API port speaks TLS. */
export function hasApiTls({ api, auth, acme }: Settings): boolean {
  return api.tls.enabled ?? (auth.enabled || acme.enabled || api.tls.certificate !== undefined);
}

/** The directory of the server's own certificates and of the link that `batuta key admin` makes. */
export function apiDirectoryOf({ api, machineStore }: Settings): string {
  return api.directory ?? join(dirname(machineStore.path), "api");
}

/** The host that is advertised to clients. An IPv6 address has no brackets. */
export function apiHostOf(config: Settings): string {
  const { advertisedUrl, bindAddress: { host } } = config.api;
  if (advertisedUrl !== undefined) return new URL(advertisedUrl).hostname.replace(/^\[|\]$/g, "");
  if (host === "" || classifyHost(host) === "unspecified") {
    return config.machineApiAdvertisedUrl.host;
  }
  // Browsers allow passkeys only for host names.
  return host === "127.0.0.1" && hasApiTls(config) ? "localhost" : host;
}

/** The URL that is advertised to clients, in the form of a browser origin. */
export function apiUrlOf(config: Settings, port: number): string {
  const scheme = hasApiTls(config) ? "https" : "http";
  const own = `${scheme}://${formatHostPort({ host: apiHostOf(config), port })}`;
  return config.api.advertisedUrl ?? URL.parse(own)?.origin ?? own;
}

/** Where the certificate for a join URL comes from; "none" for plain text. */
export function joinCertificateOf(
  { acme, siderolink, machineApiAdvertisedUrl }: Settings,
  { scheme, host }: MachineApiUrl = machineApiAdvertisedUrl,
): "none" | "configured" | "acme" | "builtIn" {
  if (scheme === "grpc") return "none";
  if (siderolink.tls.certificate !== undefined) return "configured";
  return acme.enabled && isIP(host) === 0 ? "acme" : "builtIn";
}

/** The hosts of the join URLs that the built-in join CA serves. */
export function builtInJoinHostsOf(config: Settings): string[] {
  return [config.machineApiAdvertisedUrl, ...config.formerMachineApiUrls]
    .filter((url) => joinCertificateOf(config, url) === "builtIn").map(({ host }) => host);
}

/** The hosts of `api.formerUrls`. An IPv6 address has no brackets. */
export function formerApiHostsOf({ api }: Settings): string[] {
  return api.formerUrls.map((url) => new URL(url).hostname.replace(/^\[|\]$/g, ""));
}

/** The hosts of the join URLs that use TLS. */
export function secureJoinHostsOf(config: Settings): string[] {
  return [config.machineApiAdvertisedUrl, ...config.formerMachineApiUrls]
    .filter(({ scheme }) => scheme === "https").map(({ host }) => host);
}

/** The DNS names that the ACME certificate must cover, the API's first. */
export function acmeNamesOf(config: Settings): string[] {
  const proxy = config.acme.kubernetesProxy ? config.kubernetesProxy.advertisedUrl : undefined;
  const names = [
    apiHostOf(config),
    ...proxy === undefined ? [] : [new URL(proxy).hostname],
    ...config.siderolink.tls.certificate === undefined ? secureJoinHostsOf(config) : [],
    ...formerApiHostsOf(config),
  ].filter((name) => isIP(name) === 0);
  return [...new Set(names.map((name) => name.toLowerCase().replace(/\.$/, "")))];
}
