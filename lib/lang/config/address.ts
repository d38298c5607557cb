// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Formats the URL at which machines join, and classifies addresses by who can reach them.
 *
 * @module
 */

import { formatHostPort, type HostPort } from "../host_port.ts";
import { parsePeerIp } from "../ip.ts";

/** Formats the URL to which machines send join requests. */
export function formatMachineApiUrl(
  { scheme, ...address }: HostPort & { readonly scheme: "grpc" | "https" },
): string {
  return `${scheme}://${formatHostPort(address)}`;
}

/**
 * The scope of a host. `loopback`, `unspecified` and `linkLocal` are useless to remote machines.
 */
export type HostScope = "none" | "loopback" | "unspecified" | "linkLocal" | "elsewhere";

/** Classifies a host without a DNS lookup; `localhost` is loopback by definition. */
export function classifyHost(host: string): HostScope {
  if (host === "") return "none";
  const name = host.toLowerCase().replace(/\.$/, "");
  if (name === "localhost" || name.endsWith(".localhost")) return "loopback";
  const range = parsePeerIp(name)?.range();
  const isLocal = range === "loopback" || range === "unspecified" || range === "linkLocal";
  return isLocal ? range : "elsewhere";
}

/** Whether traffic to a URL is safe from eavesdropping: it uses HTTPS or a loopback host. */
export function isSafeUrl(url: string): boolean {
  const { protocol, hostname = "" } = URL.parse(url) ?? {};
  return protocol === "https:" || classifyHost(hostname.replace(/^\[|\]$/g, "")) === "loopback";
}
