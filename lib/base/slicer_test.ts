// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { Slicer } from "./slicer.ts";
import { countTicks } from "./testing_ticks.ts";
import { nextTick } from "./tick.ts";

Deno.test("Slicer lets work continue while its slice lasts", () => {
  strictEqual(new Slicer({ sliceMs: Infinity }).pause(), undefined);
});

Deno.test("Slicer serves its queue in order, with at least one waiter per slice", async () => {
  const seen: string[] = [];
  const between = (): Promise<void> => nextTick().then(() => void seen.push("|"));
  const slicer = new Slicer({ sliceMs: 0, between });
  await Promise.all(["a", "b", "c"].map((name) => slicer.pause()?.then(() => seen.push(name))));
  strictEqual(seen.join(""), "|a|b|c");
  strictEqual(slicer.hasWaiters, false);
});

Deno.test("Slicer.step() pauses only long loops", async () => {
  const slicer = new Slicer({ sliceMs: 0 });
  for (let at = 0; at < 64; at++) strictEqual(slicer.step(at), undefined);
  const pause = slicer.step(64);
  ok(pause !== undefined);
  await pause;
});

Deno.test("Slicer.soon() runs a slice of callbacks in this tick and the rest in later ones", async () => {
  const slicer = new Slicer({ sliceMs: 0, atOnce: 2 });
  const turns: number[] = [];
  await countTicks(async (turn) => {
    for (let i = 0; i < 5; i++) slicer.soon(() => turns.push(turn()));
    strictEqual(turns.length, 0);
    await slicer.wait();
  });
  deepStrictEqual(turns, [0, 0, 1, 1, 2]);
});

Deno.test("Slicer begins a slice after an idle gap, and a short slice after shorten()", () => {
  const slicer = new Slicer({ sliceMs: 4, shortSliceMs: 1, renewal: 10 });
  const spent = (...times: number[]): boolean[] => times.map((ms) => slicer.isSpent(ms));
  deepStrictEqual(spent(100, 103, 105), [false, false, true]);
  slicer.shorten(250);
  deepStrictEqual(spent(200, 203, 300, 303), [false, true, false, false]);
});

Deno.test("Slicer begins a slice in each new event-loop tick", async () => {
  const slicer = new Slicer({ sliceMs: 4, renewal: "turn" });
  deepStrictEqual([slicer.isSpent(100), slicer.isSpent(200)], [false, true]);
  await nextTick();
  strictEqual(slicer.isSpent(200), false);
  await nextTick();
});
