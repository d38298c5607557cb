// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { systemClock } from "../../base/clock.ts";
import { virtualClock } from "../../base/testing_clock.ts";
import { TimerQueue } from "../../base/timers.ts";
import { nextTick } from "../../base/tick.ts";
import { Slicer } from "../../base/slicer.ts";
import { WorkQueue } from "./work_queue.ts";

/** A queue whose work on each key blocks until the test releases it. */
function startQueue(concurrency = 1, delayMs?: number) {
  const timers = new TimerQueue(systemClock);
  const begun: string[] = [];
  const gates: (() => void)[] = [];
  const faults: unknown[] = [];
  const queue = new WorkQueue({
    concurrency,
    timers,
    slicer: new Slicer({ sliceMs: 8 }),
    onFault: (error) => void faults.push(error),
    run: async (key) => {
      begun.push(key);
      if (key === "faulty") throw new Error("fault");
      await new Promise<void>((resolve) => void gates.push(resolve));
      return delayMs;
    },
  });
  queue.start();
  return {
    queue,
    begun,
    faults,
    finishOne: async () => {
      // On a busy machine the slicer makes work wait, so the next item may not have begun yet.
      while (gates.length === 0 && !queue.isIdle) await nextTick();
      gates.shift()?.();
      await turn();
    },
    close: async () => {
      const closing = queue.close();
      for (const gate of gates) gate();
      await closing;
      await timers.close();
    },
  };
}

async function turn(): Promise<void> {
  for (let i = 0; i < 5; i++) await nextTick();
}

Deno.test("WorkQueue holds each key once, first in, first out", async () => {
  const { queue, begun, finishOne, close } = startQueue();
  for (const key of ["a", "b", "a", "c", "b"]) queue.add(key);
  await turn();
  for (let i = 0; i < 3; i++) await finishOne();
  deepStrictEqual(begun, ["a", "b", "c"]);
  strictEqual(queue.isIdle, true);
  await close();
});

Deno.test("WorkQueue requeues a key once if it was added while being processed", async () => {
  const { queue, begun, finishOne, close } = startQueue(2);
  queue.add("a");
  await turn();
  queue.add("a");
  queue.add("a");
  await turn();
  deepStrictEqual(begun, ["a"]);
  await finishOne();
  await finishOne();
  await finishOne();
  deepStrictEqual(begun, ["a", "a"]);
  await close();
});

Deno.test("WorkQueue processes low-priority keys last", async () => {
  const { queue, begun, finishOne, close } = startQueue();
  queue.add("x", true);
  queue.add("y", true);
  queue.add("a");
  queue.add("y");
  await turn();
  for (let i = 0; i < 3; i++) await finishOne();
  deepStrictEqual(begun, ["a", "y", "x"]);
  await close();
});

Deno.test("WorkQueue processes a key only once after its priority was raised", async () => {
  const { queue, begun, finishOne, close } = startQueue();
  for (const key of ["x", "y", "z"]) queue.add(key, true);
  queue.add("y");
  queue.add("x", true);
  await turn();
  for (let i = 0; i < 4; i++) await finishOne();
  deepStrictEqual(begun, ["y", "x", "z"]);
  queue.add("y", true);
  await turn();
  await finishOne();
  deepStrictEqual(begun, ["y", "x", "z", "y"]);
  strictEqual(queue.depth, 0);
  await close();
});

Deno.test("WorkQueue cancels the delay of a key that is added again", async () => {
  const { queue, begun, finishOne, close } = startQueue(1, 3_600_000);
  queue.add("a");
  await turn();
  await finishOne();
  strictEqual(queue.isIdle, true);
  queue.add("a");
  await turn();
  deepStrictEqual(begun, ["a", "a"]);
  await close();
});

Deno.test("WorkQueue reports an error and continues", async () => {
  const { queue, begun, faults, close } = startQueue();
  queue.add("faulty");
  queue.add("b");
  await turn();
  deepStrictEqual(begun, ["faulty", "b"]);
  strictEqual(faults.length, 1);
  await close();
});

Deno.test("WorkQueue.close() waits for active keys and drops the rest", async () => {
  const { queue, begun, close } = startQueue();
  queue.add("a");
  queue.add("b");
  await turn();
  await close();
  queue.add("c");
  await turn();
  deepStrictEqual(begun, ["a"]);
});

Deno.test("WorkQueue debounces keys in a burst, and only then", async () => {
  const clock = virtualClock(0);
  const timers = new TimerQueue(clock);
  const runsMs: number[] = [];
  const queue = new WorkQueue({
    concurrency: 1,
    debounceMs: 1_000,
    timers,
    slicer: new Slicer({ sliceMs: Infinity }),
    onFault: () => {},
    run: (key) => Promise.resolve(void (key === "a" && runsMs.push(clock.nowMs()))),
  });
  queue.start();
  for (const atMs of [0, 100, 300, 400, 1_100, 3_000]) clock.at(atMs, () => queue.add("a"));
  for (let other = 0; other < 40; other++) clock.at(200, () => queue.add(`${other}`));
  await clock.pass(500);
  strictEqual(queue.isIdle, false);
  await clock.pass(5_000);
  deepStrictEqual(runsMs, [0, 100, 1_000, 2_000, 3_000]);
  await queue.close();
  await timers.close();
});

Deno.test("a key that is added again while it waits for a time slice runs once", async () => {
  const timers = new TimerQueue(systemClock);
  const slice = Promise.withResolvers<void>();
  const begun: string[] = [];
  const queue = new WorkQueue({
    concurrency: 1,
    timers,
    slicer: new Slicer({ sliceMs: 0, between: () => slice.promise }),
    onFault: () => {},
    run: (key) => Promise.resolve(void begun.push(key)),
  });
  queue.add("a");
  queue.start();
  queue.add("a");
  slice.resolve();
  while (!queue.isIdle) await nextTick();
  deepStrictEqual(begun, ["a"]);
  await timers.close();
});

for (
  const [delayMs, expected] of [[undefined, [0, 1_000, 2_500]], [300, [
    0,
    300,
    1_300,
    2_500,
  ]]] as const
) {
  Deno.test(`a throttled key loses no addition, and keeps a delay of ${delayMs ?? "no"} ms`, async () => {
    const clock = virtualClock(0);
    const timers = new TimerQueue(clock);
    const runsMs: number[] = [];
    const queue: WorkQueue = new WorkQueue({
      concurrency: 1,
      timers,
      slicer: new Slicer({ sliceMs: Infinity }),
      onFault: () => {},
      run: (key) => {
        const isFirst = runsMs.push(clock.nowMs()) === 1;
        if (isFirst) queue.add(key);
        queue.throttle(key, 1_000);
        return Promise.resolve(isFirst ? delayMs : undefined);
      },
    });
    queue.start();
    for (const atMs of [0, 100, 400, 2_500]) clock.at(atMs, () => queue.add("a"));
    await clock.pass(500);
    deepStrictEqual([queue.isIdle, queue.has("a")], [false, true]);
    await clock.pass(5_000);
    deepStrictEqual(runsMs, expected);
    await queue.close();
    await timers.close();
  });
}

Deno.test("a key that asks to run again at once stays queued, unlike one with a delay", async () => {
  for (const [delayMs, expected] of [[0, true], [1_000, false]] as const) {
    const clock = virtualClock();
    const timers = new TimerQueue(clock);
    let runs = 0;
    const queue = new WorkQueue({
      concurrency: 1,
      timers,
      slicer: new Slicer({ sliceMs: Infinity }),
      onFault: () => {},
      run: () => Promise.resolve(++runs === 1 ? delayMs : undefined),
    });
    queue.start();
    queue.add("a");
    while (runs === 0 || queue.isActive("a")) await Promise.resolve();
    deepStrictEqual([runs, queue.has("a")], [1, expected]);
    await clock.pass(2_000);
    deepStrictEqual([runs, queue.has("a")], [2, false]);
    await queue.close();
    await timers.close();
  }
});
