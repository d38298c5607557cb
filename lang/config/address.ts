// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Formats the URL at which machines join, and classifies addresses by who can reach them.
 *
 * @module
 */

import { isIP } from "node:net";
import { formatHostPort, type HostPort } from "../host_port.ts";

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
  switch (isIP(name)) {
    case 4:
      return classifyIpv4(name);
    case 6:
      return classifyIpv6(name);
    default:
      return "elsewhere";
  }
}

function classifyIpv4(address: string): HostScope {
  if (address.startsWith("127.")) return "loopback";
  if (address === "0.0.0.0") return "unspecified";
  return address.startsWith("169.254.") ? "linkLocal" : "elsewhere";
}

function classifyIpv6(address: string): HostScope {
  // The URL parser normalizes the address, but does not accept a zone ID.
  const canonical = new URL(`http://[${address.replace(/%.*$/, "")}]/`).hostname.slice(1, -1);
  if (canonical === "::1") return "loopback";
  if (canonical === "::") return "unspecified";
  if (/^fe[89ab]/.test(canonical)) return "linkLocal";
  const mapped = /^::ffff:([0-9a-f]{1,4}):([0-9a-f]{1,4})$/.exec(canonical);
  if (mapped === null) return "elsewhere";
  const [high, low] = [parseInt(mapped[1] ?? "0", 16), parseInt(mapped[2] ?? "0", 16)];
  return classifyIpv4([high >> 8, high & 255, low >> 8, low & 255].join("."));
}

/** Whether traffic to a URL is safe from eavesdropping: it uses HTTPS or a loopback host. */
export function isSafeUrl(url: string): boolean {
  const { protocol, hostname = "" } = URL.parse(url) ?? {};
  return protocol === "https:" || classifyHost(hostname.replace(/^\[|\]$/g, "")) === "loopback";
}
