// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { nextCheckMs } from "./check_schedule.ts";

/** The times of the next checks of a connection that has been silent since 1,300 ms. */
function checks(count: number, keepaliveMs: number, period = 5000, isAsking = false): number[] {
  let nowMs = 2250;
  return Array.from(
    { length: count },
    // Timers fire a little late.
    () => nowMs = nextCheckMs(nowMs + 3, { period, keepaliveMs, readMs: 1300, isAsking }),
  );
}

Deno.test("checks are due at whole seconds, and within a second after a probe is due", () => {
  assert.deepEqual(checks(4, 20_000), [7000, 12_000, 17_000, 22_000]);
  assert.deepEqual(checks(5, 17_000), [7000, 12_000, 17_000, 19_000, 24_000]);
});

Deno.test("a silent connection rests, unless its probe is unanswered", () => {
  assert.deepEqual(checks(6, 0).slice(4), [27_000, 65_000]);
  assert.deepEqual(checks(6, 20_000, 5000, true).slice(4), [27_000, 32_000]);
});

Deno.test("a short period is kept", () => {
  assert.deepEqual(checks(2, 0, 100), [2353, 2456]);
});
