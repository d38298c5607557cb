// SPDX-License-Identifier: AGPL-3.0-or-later

/** Rate limits for unauthenticated clients of the sign-in endpoints. @module */

import type { Clock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { createRateLimit } from "../../lib/base/rate_limit.ts";
import { parsePeerIp } from "../../lib/lang/ip.ts";

/**
 * The rate limit key of a client: its IPv4 address, or its IPv6 /64, which one host may own
 * entirely.
 */
export function sourceOf(remoteAddress: string): string {
  const ip = parsePeerIp(remoteAddress);
  if (ip?.kind() !== "ipv6") return ip?.toString() ?? remoteAddress;
  const groups = ip.toNormalizedString().split(":");
  return `${groups.slice(0, 4).join(":")}::/64`;
}

/**
 * Returns a limiter that allows `burst` attempts per key, then one every `everyMs`, and otherwise
 * throws.
 */
export function createLimit(
  clock: Clock,
  what: string,
  { burst, everyMs }: { readonly burst: number; readonly everyMs: number },
): (key: string) => void {
  const may = createRateLimit({ burst, perSecond: 1000 / everyMs, sources: 10_000, clock });
  return (key) => {
    if (may(key)) return;
    const seconds = Math.ceil(everyMs / 1000);
    throw new CodedError("resourceExhausted", `Too many ${what}: try again in ${seconds} s`);
  };
}
