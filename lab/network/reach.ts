// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides how an emulated machine treats the servers that its configuration names. @module */

import { classifyHost } from "../../lib/lang/config/address.ts";
import { isTunnelAddress, parseIpv6 } from "../../link/addresses.ts";
import type { Boot } from "../boot/boot.ts";
import { lookupError, SILENT_ADDRESSES } from "./resolver.ts";

/** The host of a URL, without the brackets of an IPv6 address. */
export function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, "");
}

/** Whether a host is an address inside the tunnel. */
export function isTunnelHost(host: string): boolean {
  const address = parseIpv6(host);
  return address !== undefined && isTunnelAddress(address);
}

/** Why a host is out of reach even with Internet access: its name or its address is dead. */
export function deadHostError({ config }: Boot, host: string): string | undefined {
  return SILENT_ADDRESSES.test(host) ? "i/o timeout" : lookupError(config?.documents ?? [], host);
}

/**
 * A machine really contacts only loopback, the tunnel and the host that it joins. Every other host is
 * assumed to answer, or is unreachable if the machine has no Internet access.
 */
export function reachabilityOf(boot: Boot, host: string): "real" | "assumed" | "unreachable" {
  if (deadHostError(boot, host) !== undefined) return "unreachable";
  const isReal = classifyHost(host) === "loopback" || isTunnelHost(host) ||
    host === (boot.config?.server.join ?? boot.server.join)?.host;
  if (isReal) return "real";
  return boot.core.isAirGapped ? "unreachable" : "assumed";
}
