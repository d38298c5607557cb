// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Rate-limits audit events for refused calls. Anyone can cause refusals, and a flood of them must
 * not displace older events from the log.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { createRateLimit } from "../../lib/base/rate_limit.ts";
import type { AuditEvent } from "./event.ts";

/**
 * Returns a filter that drops refusals over the limit. The next recorded refusal has their count.
 */
export function createRefusalLimit(clock: Clock): (event: AuditEvent) => AuditEvent | undefined {
  const allowSource = createRateLimit({ burst: 100, perSecond: 1 / 60, sources: 10_000, clock });
  // A shared limit, because attackers can have many addresses: about 170,000 events in 30 days.
  const allowUnauthenticated = createRateLimit({
    burst: 1_000,
    perSecond: 1 / 15,
    sources: 1,
    clock,
  });
  let leftOut = 0;
  return (event) => {
    const { type, principal, address, details } = event;
    if (type !== "refusal") return event;
    const isKept = principal
      ? allowSource(principal.identity)
      : allowSource(address) && allowUnauthenticated("");
    if (!isKept) {
      leftOut++;
      return undefined;
    }
    const counted = leftOut === 0 ? details : { ...details, refusals_left_out: leftOut };
    leftOut = 0;
    return { ...event, userAgent: event.userAgent.slice(0, 256), details: counted };
  };
}
