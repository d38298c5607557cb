// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { LagRecorder } from "./event_loop_lag.ts";
import { countedMs, listenedMs, lostBetween, momentOf } from "./listening.ts";
import { listeningFrom } from "./testing_clock.ts";
import { createWrongClock } from "./testing_wrong_clock.ts";

Deno.test("neither the time before the start nor a stall is listening time", () => {
  const moment = { nowMs: 100, listening: listeningFrom(20, [30, 50], [70, 80]) };
  deepStrictEqual([0, 20, 40, 60, 90].map((ms) => listenedMs(moment, ms)), [50, 50, 40, 30, 10]);
  deepStrictEqual([countedMs(moment, 0, false), countedMs(moment, 0, true)], [50, 100]);
});

Deno.test("the wait of a standby server is no listening time", () => {
  const clock = createWrongClock();
  clock.beginListening();
  clock.pass(5_000);
  strictEqual(momentOf(clock).listening?.startMs, clock.nowMs() - 5_000);
});

Deno.test("a slow event loop loses no time, and one that always lags still gains some", () => {
  for (const [lagMs, expectedMs] of [[250, 35_000], [251, 10_000], [60_000, 10_000]] as const) {
    const recorder = new LagRecorder();
    let nowMs = 0;
    for (let beats = 0; beats < 100; beats++) {
      recorder.expectBeat(nowMs + 100);
      recorder.beat(nowMs += 100 + lagMs);
    }
    strictEqual(nowMs - lostBetween(recorder.stallsAt(nowMs), 0, nowMs), expectedMs);
  }
});
