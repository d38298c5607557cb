// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates the `created` and `updated` timestamps of resources. @module */

import type { Clock } from "../../base/clock.ts";
import type { Instant } from "../resource.ts";

/** Returns a function for the current time. Calls within one millisecond share one object. */
export function createStamp(clock: Clock): () => Instant {
  let lastMs: number | undefined;
  let last: Instant = { seconds: 0n, nanos: 0 };
  return () => {
    const ms = clock.nowMs();
    if (ms !== lastMs) {
      const seconds = Math.floor(ms / 1000);
      last = { seconds: BigInt(seconds), nanos: Math.floor((ms - seconds * 1000) * 1e6) };
      lastMs = ms;
    }
    return last;
  };
}
