// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { LoadLevel, type LoadSample } from "./overload.ts";

/** Returns how many machines were admitted, of one in each second. */
function run(load: LoadLevel, sample: LoadSample, seconds: number): number {
  return Array.from({ length: seconds }).filter(() => {
    load.add(sample, 1_000);
    return load.admitJoin();
  }).length;
}

Deno.test("one freeze, and lag for half of the time, are no overload", () => {
  const load = new LoadLevel();
  load.add("lagging", 3_600_000);
  for (let round = 0; round < 100; round++) {
    strictEqual(load.isOverloaded, false);
    strictEqual(run(load, "keepingUp", 10) + run(load, "lagging", 10), 20);
  }
});

Deno.test("a server that stays behind slows down joins, reports an overload, and recovers", () => {
  const load = new LoadLevel();
  deepStrictEqual([run(load, "backlog", 29), load.isOverloaded], [29, false]);
  deepStrictEqual([run(load, "backlog", 90), load.isOverloaded], [9, false]);
  deepStrictEqual([run(load, "lagging", 600), load.isOverloaded], [60, true]);
  deepStrictEqual([run(load, "keepingUp", 30), load.isOverloaded], [30, true]);
  deepStrictEqual([run(load, "keepingUp", 1), load.isOverloaded], [1, false]);
});
