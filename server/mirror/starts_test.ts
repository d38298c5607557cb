// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { virtualClock } from "../../base/testing_clock.ts";
import { createStarts } from "./starts.ts";

Deno.test("a start waits until another has ended or has taken too long", async () => {
  const clock = virtualClock(0);
  const begin = createStarts({ atOnce: 1, patienceMs: 1_000, clock });
  const { signal } = new AbortController();
  const leave = new AbortController();
  const endFirst = await begin(signal);
  const times = [signal, leave.signal, signal, signal]
    .map((each) => begin(each).then(() => clock.nowMs()));
  clock.at(50, () => leave.abort());
  clock.at(100, endFirst);
  clock.at(200, endFirst);
  deepStrictEqual(await clock.until(Promise.all(times)), [100, 50, 1_100, 2_100]);
});
