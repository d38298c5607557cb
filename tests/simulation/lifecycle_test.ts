// SPDX-License-Identifier: AGPL-3.0-or-later

// A few seeds of the simulations of a cluster's life. "deno task simulate NAME" runs more.

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { nextTick } from "../../lib/base/tick.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { parseContract } from "../../talos/config/contract.ts";
import { generateBundle } from "../../talos/config/secrets/bundle.ts";
import { fullTest } from "../support/full_tier.ts";
import { simulateClusters } from "./clusters/life.ts";
import { MembershipOracle } from "./clusters/oracle.ts";
import { NO_ANSWER } from "./server/network.ts";
import { simulateSeeds } from "./simulate.ts";
import { plugIn, startCluster } from "./world/cluster.ts";
import { MINUTE_MS, RolloutSite } from "./world/site.ts";

/** Lets 10 ms of real time pass at each reading of the clock, as on a busy host. */
async function onBusyHost<T>(run: () => Promise<T>): Promise<T> {
  const now = performance.now.bind(performance);
  let lostMs = 0;
  performance.now = () => now() + (lostMs += 10);
  return await run().finally(() => Reflect.deleteProperty(performance, "now"));
}

fullTest("the cluster simulation repeats for a seed, also on a busy host", async () => {
  const run = () => simulateClusters(3, 20);
  deepStrictEqual(await run(), await onBusyHost(run));
});

Deno.test("a simulation makes keys and certificates without waiting for another thread", async () => {
  await using _site = new RolloutSite(1);
  const bundle = generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });
  const first = await Promise.race([bundle.then(() => "secrets"), nextTick()]);
  await bundle;
  strictEqual(first, "secrets");
});

Deno.test("clusters converge, start etcd once, keep its quorum and leave nothing behind", () =>
  simulateSeeds("clusters", 1));

Deno.test("the last API server stays until another is ready, despite failed calls and restarts", async () => {
  await using site = await startCluster({ controlPlanes: 1, workers: 0 });
  const { world, user } = site;
  const [old, next] = [world.machine("cp-1"), plugIn(world)];
  new MembershipOracle(site);
  let [startsPods, failsReads] = [false, false];
  site.onStep.push(() => next.components && (next.components.startsPods = startsPods));
  site.wrapPorts = ({ talos, ...ports }) => ({
    ...ports,
    talos: {
      ...talos,
      readComponents: (...args) =>
        failsReads ? Promise.reject(NO_ANSWER) : talos.readComponents(...args),
    },
  });
  await user.add(next, true);
  await site.until("the new machine votes", () => next.member?.isLearner === false);
  await user.delete(MachineSetNode, old.id);
  const stays = () => site.calls.to(old, "cordon", "remove member").length === 0;
  await site.keeps("the old machine stays", stays, 2 * MINUTE_MS);
  site.isUnhealthy = (machine) => machine === old && !startsPods;
  await site.keeps("it stays while it is not ready", stays, MINUTE_MS);
  await site.stopServer();
  old.tunnelCutUntilMs = world.nowMs + 20_000;
  await site.keeps("it stays while it reconnects", stays, MINUTE_MS);
  failsReads = true;
  await site.keeps("it stays while calls fail", stays, MINUTE_MS);
  [startsPods, failsReads] = [true, false];
  await site.until("it leaves", () => old.config === undefined);
});

Deno.test("importing and detaching a cluster changes no machine, whenever the server is killed", () =>
  simulateSeeds("adoption", 1, 3));

Deno.test("machines leave and etcd keeps its quorum, under random faults", () =>
  simulateSeeds("departures", 1, 2));

Deno.test("statuses match the machines under random faults and server restarts", () =>
  simulateSeeds("statuses", 1, 3));

Deno.test("etcd is restored with the expected data although the server crashes at any step", () =>
  simulateSeeds("restore", 1, 5));

Deno.test("the server and the machines trust each other throughout the rotation of both CAs", () =>
  simulateSeeds("rotation", 1, 2));

Deno.test("a staged upgrade keeps its waves and its concurrency limit, and upgrades nothing twice", () =>
  simulateSeeds("staged-upgrade", 1));
