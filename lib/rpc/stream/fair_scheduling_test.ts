// SPDX-License-Identifier: AGPL-3.0-or-later

import assert, { strictEqual } from "node:assert/strict";
import { countTicks } from "../../base/testing_ticks.ts";
import { nextTick } from "../../base/tick.ts";
import { dialTcp, listenTcp } from "./tcp.ts";
import { markReplyEnd, TimeBudget, yieldIfBackToBack, yieldIfBusy } from "./fair_scheduling.ts";

const HALF_A_SECOND = 500;

let fakeNowMs = 0;

/** Simulates work that takes `ms`. */
function busy(ms: number): void {
  fakeNowMs += ms;
}

/**
 * Defines a test in which only `busy` advances `performance.now()`, because a real pause of the
 * process lengthens the next slice. The test starts after all slices of earlier tests have ended.
 */
function testWithFakeTime(name: string, run: () => Promise<void>): void {
  Deno.test(name, async () => {
    const { now } = performance;
    fakeNowMs = Math.ceil(Math.max(fakeNowMs, performance.now())) + 10 * HALF_A_SECOND;
    performance.now = () => fakeNowMs;
    try {
      await run();
    } finally {
      performance.now = now;
    }
  });
}

/** Simulates a call on an established connection, which shortens the low-priority time slice. */
function goAhead(): void {
  const later = performance.now() + HALF_A_SECOND;
  strictEqual(new TimeBudget().yieldAfterIo(100, later - 1, later), undefined);
}

testWithFakeTime(
  "yieldIfBusy() spreads work over several ticks while an established connection is active",
  async () => {
    goAhead();
    const turns = new Set<number>();
    await countTicks(async (now) => {
      await Promise.all(Array.from({ length: 40 }, async () => {
        const turn = yieldIfBusy();
        if (turn !== undefined) await turn;
        busy(0.05);
        turns.add(now());
      }));
    });
    // 2 ms of work at 0.05 ms per tick, and each tick may overrun by one piece.
    assert.ok(turns.size >= 12, `${turns.size} turns`);
  },
);

testWithFakeTime("listenTcp() spreads a burst of connections over several ticks", async () => {
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const address = { hostname: "127.0.0.1", port: listener.port };
  const dialled = await Promise.all(Array.from({ length: 40 }, () => dialTcp(address)));
  const turns = new Set<number>();
  await countTicks(async (turn) => {
    let accepted = 0;
    for await (const { stream } of listener) {
      goAhead();
      busy(0.05);
      turns.add(turn());
      stream.close();
      if (++accepted === dialled.length) break;
    }
  });
  listener.close();
  for (const stream of dialled) stream.close();
  assert.ok(turns.size >= 12, `${turns.size} turns`);
});

testWithFakeTime("a connection that works for long without waiting yields to others", async () => {
  const settled = new TimeBudget();
  const later = performance.now() + HALF_A_SECOND;
  settled.yieldAfterIo(100, later - 1, later);
  strictEqual(settled.yieldAt(later + 1), undefined);
  // A single step took this long, so there was no check in between.
  const turn = settled.yieldAt(later + 8);
  assert.ok(turn !== undefined);
  await turn;
});

testWithFakeTime("an established connection has priority over queued work", async () => {
  const settled = new TimeBudget();
  const later = performance.now() + HALF_A_SECOND;
  settled.yieldAfterIo(100, later - 1, later);
  const waiting: Promise<void>[] = [];
  while (waiting.length === 0) {
    busy(0.05);
    const turn = yieldIfBusy();
    if (turn !== undefined) waiting.push(turn);
  }
  strictEqual(settled.yieldAfterIo(100, later + 1, later + 2), undefined);
  assert.ok(new TimeBudget().yieldAfterIo(100, performance.now(), performance.now()) !== undefined);
  await Promise.all(waiting);
});

testWithFakeTime("an HTTP/1.1 request is queued unless the server waited for it", async () => {
  const isQueued = async (gapMs: number, hasTick: boolean): Promise<boolean> => {
    const repliedMs = markReplyEnd();
    busy(gapMs);
    if (hasTick) await nextTick();
    let queued = yieldIfBusy();
    for (; queued === undefined; queued = yieldIfBusy()) busy(0.05);
    const request = yieldIfBackToBack(repliedMs);
    await Promise.all([queued, request]);
    return request !== undefined;
  };
  strictEqual(await isQueued(5, true), false);
  strictEqual(await isQueued(0, false), true);
  // A pipelined request that is slow to parse.
  strictEqual(await isQueued(5, false), true);
});

testWithFakeTime("a connection whose I/O never waits is eventually queued", async () => {
  const streak = new TimeBudget();
  goAhead();
  const start = performance.now() + HALF_A_SECOND;
  streak.yieldAfterIo(100, start - 1, start);
  let at = start;
  let turn: Promise<void> | undefined;
  while (turn === undefined && at < start + 100) {
    busy(0.05);
    turn = streak.yieldAfterIo(100, at, at += 0.01);
  }
  assert.ok(turn !== undefined, "it never waits");
  assert.ok(at - start > 1, `it waits after ${at - start} ms`);
  await turn;
});

testWithFakeTime("demote() treats a connection as new again", async () => {
  const streak = new TimeBudget();
  const later = performance.now() + HALF_A_SECOND;
  strictEqual(streak.yieldAfterIo(100, later - 1, later), undefined);
  streak.demote(later);
  let turn: Promise<void> | undefined;
  for (let at = later + 1; turn === undefined && at < later + 50; at += 0.1) {
    turn = streak.yieldAfterIo(100, at - 1, at);
  }
  assert.ok(turn !== undefined, "it goes ahead");
  await turn;
});
