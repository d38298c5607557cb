// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { listeningFrom, virtualClock } from "../../lib/base/testing_clock.ts";
import { createSessionStartLimiter } from "./starts.ts";

Deno.test("a start waits until another has ended or has taken too long", async () => {
  const clock = virtualClock(0);
  const { begin } = createSessionStartLimiter({
    atOnce: 1,
    timeoutMs: 1_000,
    clock,
  });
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

/** A limiter with one slot, which is taken. Each start ends after 1,000 ms. */
async function startOneByOne() {
  const clock = virtualClock(0);
  const limits = { atOnce: 1, timeoutMs: 1_000 };
  const starts = createSessionStartLimiter({ ...limits, clock });
  const { signal } = new AbortController();
  await starts.begin(signal);
  const order: string[] = [];
  const begin = async (name: string, group?: string): Promise<void> => {
    await starts.begin(signal, { group });
    order.push(name);
  };
  return { clock, order, begin };
}

Deno.test("the waiting machines of a cluster start together", async () => {
  const { clock, order, begin } = await startOneByOne();
  const names = ["a1", "free1", "b1", "a2", "free2", "b2", "a3"];
  await clock.until(Promise.all(names.map((name) => begin(name, /^[ab]/.exec(name)?.[0]))));
  deepStrictEqual(order, ["a1", "a2", "a3", "free1", "b1", "b2", "free2"]);
});

Deno.test("the retries of a cluster do not keep other clusters waiting", async () => {
  const { clock, order, begin } = await startOneByOne();
  const retried = ["a1", "a2"].map((name) => begin(name, "a").then(() => begin(name, "a")));
  await clock.until(Promise.all([...retried, begin("b1", "b")]));
  deepStrictEqual(order, ["a1", "a2", "b1", "a1", "a2"]);
});

Deno.test("a server that lags starts fewer sessions, and its lag frees no slot", async () => {
  const clock = virtualClock(0);
  const listening = () => listeningFrom(-Infinity, [-1_000, 5_000]);
  const limits = { atOnce: 4, timeoutMs: 1_000 };
  const { begin } = createSessionStartLimiter({ ...limits, clock: { ...clock, listening } });
  const { signal } = new AbortController();
  const times = [1, 2, 3].map(() => begin(signal).then(() => clock.nowMs()));
  deepStrictEqual(await clock.until(Promise.all(times)), [0, 6_000, 6_000]);
});
