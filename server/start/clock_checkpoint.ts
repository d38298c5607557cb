// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores the confirmed time, so that a wrong clock is also noticed at the next start. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { CONFIRM_MS } from "../../lib/base/guarded_clock.ts";
import { instantMs } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { ClockCheckpoint } from "../../resources/system/server.ts";
import type { Context } from "./context.ts";

const ID = "clock";
const ROUND_MS = 5_000;
/** The next start counts the age of the checkpoint as time in which the server was off. */
const UPDATE_MS = 300_000;

/** Gives the clock the last confirmed time. Must precede everything that deletes by age. */
export function resumeClock({ clock }: Pick<Context, "clock">, state: StateCore): void {
  const stored = peekResource(state, ClockCheckpoint, ID)?.spec.time;
  if (stored !== undefined) clock.resumeFrom(instantMs(stored));
}

/** Loads the checkpoint at once, and updates it until the server stops. */
export async function keepClockCheckpoint(
  { clock, signal }: Pick<Context, "clock" | "signal">,
  state: StateCore,
): Promise<void> {
  resumeClock({ clock }, state);
  let writtenMs = clock.confirmedMs();
  while (!signal.aborted) {
    const confirmedMs = clock.confirmedMs();
    // A new server has no time to store until its clock is confirmed.
    const intervalMs = peekResource(state, ClockCheckpoint, ID) ? UPDATE_MS : CONFIRM_MS;
    if (Math.abs(confirmedMs - writtenMs) >= intervalMs) {
      const spec = { time: timestampFromMs(confirmedMs) };
      // The store's health reports a failure, and the next round tries again.
      await putResource(state, ClockCheckpoint, { id: ID, spec })
        .then(() => writtenMs = confirmedMs, () => {});
    }
    await clock.sleep(ROUND_MS, signal);
  }
}
