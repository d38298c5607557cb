// SPDX-License-Identifier: AGPL-3.0-or-later

// "deno task simulate clusters --runs 10000 --minutes 120" runs more of the same.

import { deepStrictEqual } from "node:assert/strict";
import { simulateClusters } from "../simulation/clusters/life.ts";
import { simulateSeeds } from "../simulation/simulate.ts";
import { fullTest } from "../support/full_tier.ts";

Deno.test("clusters converge, start etcd once, keep its quorum and leave nothing behind", () =>
  simulateSeeds("clusters", 25));

Deno.test("importing and detaching a cluster changes no machine, whenever the server is killed", () =>
  simulateSeeds("adoption", 10));

/** Lets 10 ms of real time pass at each reading of the clock, as on a busy host. */
async function onBusyHost<T>(run: () => Promise<T>): Promise<T> {
  const now = performance.now.bind(performance);
  let lostMs = 0;
  performance.now = () => now() + (lostMs += 10);
  return await run().finally(() => Reflect.deleteProperty(performance, "now"));
}

Deno.test("the cluster simulation repeats for a seed, also on a busy host", async () => {
  deepStrictEqual(await simulateClusters(1), await onBusyHost(() => simulateClusters(1)));
});

fullTest("the cluster simulation is deterministic for a seed", async () => {
  for (const seed of [2, 3]) {
    deepStrictEqual(await simulateClusters(seed), await simulateClusters(seed));
  }
});

Deno.test("etcd is not started on a machine that is about to be wiped", async () => {
  deepStrictEqual((await simulateClusters(285824400)).problems, []);
});

Deno.test("etcd counts as bootstrapped once others joined, even if the first member is lost", async () => {
  deepStrictEqual((await simulateClusters(1180083141)).problems, []);
});

Deno.test("a failed call to the last API server does not let its machine leave", async () => {
  deepStrictEqual((await simulateClusters(111)).problems, []);
});

Deno.test("the last API server does not leave while it reconnects after a server restart", async () => {
  deepStrictEqual((await simulateClusters(3092)).problems, []);
});
