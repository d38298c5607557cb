// SPDX-License-Identifier: AGPL-3.0-or-later

/** Anybody can be refused at will, and must not push older events out of the log by that. @module */

import type { Clock } from "../../base/clock.ts";
import { createRateLimit } from "../../base/rate_limit.ts";
import type { AuditEvent } from "./event.ts";

/** Returns what is kept of an event: nothing of a refusal too many, and the next one counts those. */
export function createRefusalLimit(clock: Clock): (event: AuditEvent) => AuditEvent | undefined {
  const ofOne = createRateLimit({ burst: 100, perSecond: 1 / 60, sources: 10_000, clock });
  // Addresses are cheap. This makes some 170,000 events in 30 days.
  const ofStrangers = createRateLimit({ burst: 1_000, perSecond: 1 / 15, sources: 1, clock });
  let leftOut = 0;
  return (event) => {
    const { type, principal, address, details } = event;
    if (type !== "refusal") return event;
    const isKept = principal ? ofOne(principal.identity) : ofOne(address) && ofStrangers("");
    if (!isKept) {
      leftOut++;
      return undefined;
    }
    const counted = leftOut === 0 ? details : { ...details, refusals_left_out: leftOut };
    leftOut = 0;
    return { ...event, userAgent: event.userAgent.slice(0, 256), details: counted };
  };
}
