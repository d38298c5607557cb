// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok, strictEqual } from "node:assert/strict";
import { earliestMs, latestMs, validityOf } from "./clock.ts";
import { CONFIRM_MS } from "./guarded_clock.ts";
import { createWrongClock } from "./testing_wrong_clock.ts";

const YEAR_MS = 365 * 86_400_000;

for (const errorMs of [2 * YEAR_MS, -2 * YEAR_MS]) {
  Deno.test(`the real time stays within the bounds of a clock that is off by ${errorMs} ms`, () => {
    const clock = createWrongClock();
    const realMs = clock.nowMs() + 60_000;
    clock.setError(errorMs);
    clock.pass(60_000);
    strictEqual(errorMs > 0 ? earliestMs(clock) : latestMs(clock), realMs);
    strictEqual(clock.listening?.().startMs, clock.nowMs() - 60_000);
    const { nowMs, lifetimeMs } = validityOf(clock, 1_000);
    ok(nowMs <= realMs && nowMs + lifetimeMs >= realMs + 1_000);
    clock.setError(0);
    strictEqual(earliestMs(clock), realMs);
    strictEqual(latestMs(clock), realMs);
  });
}

Deno.test("after a start the time is confirmed only by an hour without a jump", () => {
  const clock = createWrongClock(2 * YEAR_MS);
  ok(earliestMs(clock) < Date.now());
  const storedMs = Date.now() - YEAR_MS;
  clock.resumeFrom(storedMs);
  clock.pass(CONFIRM_MS - 1);
  clock.setError(0);
  clock.pass(CONFIRM_MS - 1);
  strictEqual(earliestMs(clock), storedMs + 2 * (CONFIRM_MS - 1));
  clock.pass(1);
  strictEqual(earliestMs(clock), clock.nowMs());
});

Deno.test("a jump counts until it is corrected or confirmed, but a first start is none", () => {
  const clock = createWrongClock(0);
  strictEqual(clock.jumpMs(), 0);
  clock.setError(YEAR_MS);
  strictEqual(clock.jumpMs(), YEAR_MS);
  clock.setError(0);
  strictEqual(clock.jumpMs(), 0);
  clock.setError(-YEAR_MS);
  clock.pass(CONFIRM_MS - 1);
  strictEqual(clock.jumpMs(), -YEAR_MS);
  clock.pass(1);
  strictEqual(clock.jumpMs(), 0);
});

Deno.test("a start long after the stored time, or before it, is a jump, and a quick restart is none", () => {
  for (
    const [gapMs, jumpMs] of [[CONFIRM_MS, 0], [YEAR_MS, YEAR_MS], [-YEAR_MS, -YEAR_MS]] as const
  ) {
    const clock = createWrongClock(0);
    clock.resumeFrom(clock.nowMs() - gapMs);
    strictEqual(clock.jumpMs(), jumpMs);
  }
});
