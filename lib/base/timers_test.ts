// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { seededRandom } from "./testing_random.ts";
import { virtualClock } from "./testing_clock.ts";
import { NEVER, steadyClock, type Timer, TimerQueue } from "./timers.ts";

Deno.test("TimerQueue fires in order, after timers were set, moved and cleared at random", async () => {
  const clock = virtualClock(0);
  const queue = new TimerQueue(clock);
  const random = seededRandom(5);
  const fired: { readonly timer: Timer; readonly atMs: number }[] = [];
  const expected = new Map<Timer, number>();
  for (let i = 0; i < 500; i++) {
    const timer: Timer = queue.create((nowMs) => fired.push({ timer, atMs: nowMs }));
    for (let moves = 0; moves < 4; moves++) {
      const atMs = Math.floor(random() * 10_000) + 1;
      timer.set(atMs);
      expected.set(timer, atMs);
    }
    if (random() < 0.2) {
      timer.clear();
      expected.delete(timer);
    }
  }
  await clock.pass(20_000);
  assert.equal(fired.length, expected.size);
  for (const { timer, atMs } of fired) assert.equal(atMs, expected.get(timer));
  assert.deepEqual(
    fired.map(({ atMs }) => atMs),
    fired.map(({ atMs }) => atMs).sort((a, b) => a - b),
  );
  assert.equal(queue.size, 0);
  queue.close();
});

Deno.test("TimerQueue wakes once a second for many timers that are always postponed", async () => {
  const clock = virtualClock(0);
  let sleeps = 0;
  const sleep: typeof clock.sleep = (ms, signal) => (sleeps++, clock.sleep(ms, signal));
  const queue = new TimerQueue({ nowMs: () => clock.nowMs(), sleep });
  const timers = Array.from({ length: 2000 }, () => queue.create(() => assert.fail("It fired")));
  for (let round = 0; round < 6; round++) {
    if (round === 3) sleeps = 0;
    timers.forEach((timer, index) => timer.set(clock.nowMs() + 15_000 + 5 * index));
    await clock.pass(10_000);
  }
  assert.ok(sleeps <= 31, `${sleeps} sleeps in 30 s`);
  await queue.close();
});

Deno.test("TimerQueue does not loop on a timer that sets itself to the current time", async () => {
  const clock = virtualClock(0);
  const queue = new TimerQueue(clock);
  let count = 0;
  const timer: Timer = queue.create((nowMs) => {
    if (count++ < 5) timer.set(nowMs);
  });
  timer.set(10);
  await clock.pass(100);
  assert.equal(count, 6);
  assert.equal(timer.atMs, NEVER);
  queue.close();
});

Deno.test("TimerQueue fires nothing after close()", async () => {
  const clock = virtualClock(0);
  const queue = new TimerQueue(clock);
  const timer = queue.create(() => assert.fail("It is closed"));
  timer.set(10);
  queue.close();
  timer.set(5);
  await clock.pass(100);
});

Deno.test("TimerQueue frees timers that were cleared long before they are due", async () => {
  const clock = virtualClock(0);
  const queue = new TimerQueue(clock);
  const fired: number[] = [];
  for (let index = 0; index < 10_000; index++) {
    const timer = queue.after(1_000 + index, () => void fired.push(index));
    if (index % 1_000 !== 0) timer.clear();
  }
  assert.ok(queue.size < 5_000);
  await clock.pass(20_000);
  assert.deepEqual(fired, Array.from({ length: 10 }, (_, index) => index * 1_000));
  await queue.close();
});

Deno.test("TimerQueue supports delays beyond the limit of runtime timers", async () => {
  const clock = virtualClock(0);
  const queue = new TimerQueue(clock);
  let firedMs = 0;
  queue.after(2 ** 32, (nowMs) => void (firedMs = nowMs));
  await clock.pass(2 ** 32 - 1);
  assert.equal(firedMs, 0);
  await clock.pass(1);
  assert.equal(firedMs, 2 ** 32);
  await queue.close();
});

Deno.test("a TimerQueue with ticks batches the timers of each tick, and fires none early", async () => {
  const clock = virtualClock(0);
  const queue = new TimerQueue(clock, { tickMs: 250 });
  const fired: number[] = [];
  for (const ms of [10, 240, 250, 251]) queue.after(ms, (nowMs) => void fired.push(nowMs));
  const moved = queue.after(100, (nowMs) => void fired.push(nowMs));
  moved.set(600);
  await clock.pass(1_000);
  assert.deepEqual(fired, [250, 250, 250, 500, 750]);
  await queue.close();
});

Deno.test("a shared TimerQueue sleeps only while it has timers or is held", () => {
  const queue = new TimerQueue(steadyClock, { isShared: true });
  // The test runner's leak check would detect a remaining runtime timer.
  queue.after(1_000, () => {}).clear();
  queue.hold();
  queue.after(1_000, () => {}).clear();
  queue.release();
});

Deno.test("a TimerQueue does not fire a timer that another timer with the same deadline cleared", async () => {
  const clock = virtualClock(0);
  const queue = new TimerQueue(clock);
  const fired: string[] = [];
  const timers = ["first", "second"].map((name) =>
    queue.after(5, () => {
      fired.push(name);
      timers.forEach((timer) => timer.clear());
    })
  );
  await clock.pass(10);
  assert.equal(fired.length, 1);
  await queue.close();
});
