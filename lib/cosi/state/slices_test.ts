// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests that long loops yield to the event loop, even when many run at once. @module */

import assert from "node:assert/strict";
import { busy, countTicks } from "../../base/testing_ticks.ts";
import { inSlices, settleInSlices } from "./slices.ts";

/** Filters 640 items, which takes at least 10 ms. */
function look(): number[] | Promise<number[]> {
  const items = Array.from({ length: 640 }, (_, at) => at);
  return inSlices(items, (item) => {
    if (item % 64 === 0) busy(1);
    return item % 2 === 0;
  });
}

Deno.test("inSlices() yields to the event loop and returns all matching items", async () => {
  let found: number[] = [];
  const turns = await countTicks(async () => void (found = await look()));
  assert.equal(found.length, 320);
  // 10 ms in slices of 4 ms.
  assert.ok(turns >= 2, `${turns} turns`);
});

Deno.test("inSlices() shares one time slice per tick among all loops", async () => {
  const turns = await countTicks(() => Promise.all(Array.from({ length: 30 }, look)));
  // 300 ms of work. Each loop first runs for 1 ms, and after that a tick takes 4 to 5 ms.
  assert.ok(turns >= 40, `${turns} turns`);
});

Deno.test("settleInSlices() lets resolved callers run, and yields when they take long", async () => {
  const waiting = Array.from({ length: 64 }, () => Promise.withResolvers<number>());
  const done: number[] = [];
  for (const { promise } of waiting) {
    void promise.then((at) => {
      busy(0.5);
      done.push(at);
    });
  }
  const turns = await countTicks(() =>
    settleInSlices([...waiting.entries()], ([at, { resolve }]) => resolve(at))
  );
  assert.deepEqual(done, Array.from(waiting.keys()));
  // 32 ms of work in slices of 4 ms, and groups of eight at once.
  assert.ok(turns >= 4, `${turns} turns`);
});
