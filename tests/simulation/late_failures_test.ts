// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A patch that degrades machines only after their health gate, with the real controllers in virtual time.

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { removeResource } from "../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { AppliedPatches, ConfigRollback } from "../../resources/config/config_rollback.ts";
import { RolloutWatch } from "../../resources/config/rollout_watch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import type { Machine } from "./power_cycle/machine.ts";
import { CLUSTER, STEP_MS, World } from "./power_cycle/world.ts";
import { PATCHES, Writers } from "./power_cycle/writers.ts";
import { ClusterEndpoint, LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";

const MARK = "4711";
const SYSCTL = `{apiVersion: v1alpha1, kind: SysctlConfig, params: {fs.aio-max-nr: "${MARK}"}}`;
const REBOOTING = `machine: {env: {MARK: "${MARK}"}}`;

const hasPatch = ({ active }: Machine): boolean => active.text.includes(`"${MARK}"`);

/** Three control planes and the workers w4 and w5. A test decides whose kubelet is unhealthy. */
async function start(automaticRollback = true) {
  const world = new World(1);
  world.hasRollbacks = true;
  const { machines } = world.nodes;
  const live = { isUnhealthy: (_machine: Machine): boolean => false, calls: 0 };
  for (const machine of machines) {
    const read = machine.readComponents.bind(machine);
    machine.readComponents = (servesApi) => {
      live.calls++;
      const kubelet = { startedMs: 2, isHealthy: false };
      return { ...read(servesApi), ...live.isUnhealthy(machine) && { kubelet } };
    };
  }
  const changed = () => machines.filter(hasPatch).map(({ id }) => id).join();
  const slots = () => world.list(MachineSetSlots).flatMap(({ spec }) => spec.slots);
  const until = async (what: string, holds: () => boolean, minutes = 10): Promise<void> => {
    for (let ms = 0; !holds(); ms += STEP_MS) {
      if (ms >= minutes * 60_000) world.noteWaits();
      ok(ms < minutes * 60_000, `${what} has not happened:\n${world.trace.join("\n")}`);
      await world.step();
      ok(slots().filter(({ machine }) => machine.startsWith("w")).length <= 1);
    }
  };
  const stays = async (minutes: number, expected: string): Promise<void> => {
    for (let ms = 0; ms < minutes * 60_000; ms += STEP_MS) {
      await world.step();
      strictEqual(changed(), expected, world.trace.join("\n"));
    }
  };
  const isSettled = () =>
    slots().length === 0 &&
    world.list(ClusterMachineStatus).every(({ spec }) => spec.configUpToDate);
  const maintain = (spec: object) => world.put(ClusterMaintenance, CLUSTER, { spec });
  const patch = (data = SYSCTL) =>
    world.put(ConfigPatch, "late", {
      spec: { data },
      labels: { [LABEL_CLUSTER]: CLUSTER, [LABEL_MACHINE_SET]: "workers" },
    });
  const rollOut = async (data?: string): Promise<void> => {
    await patch(data);
    await until("the rollout", () => changed() === "w4,w5" && isSettled());
  };
  await world.put(RiskPolicy, RISK_POLICY_ID, { spec: { automaticRollback } });
  await new Writers(world).adopt([], false);
  await until("the adoption", isSettled);
  await stays(0.3, "");
  const close = async (): Promise<void> => {
    await world.close();
    deepStrictEqual(world.problems, []);
  };
  const helpers = { changed, slots, until, stays, isSettled, maintain, patch, rollOut };
  return { world, live, ...helpers, [Symbol.asyncDispose]: close };
}

Deno.test("after a rollout, one machine is rolled back first, and the others once that has healed it", async () => {
  await using site = await start();
  const { world, live, changed, until, stays } = site;
  await site.rollOut();
  await stays(2, "w4,w5");
  world.crashAfter(0);
  await stays(1, "w4,w5");
  live.isUnhealthy = hasPatch;
  await until("the first rollback", () => changed() !== "w4,w5");
  await stays(0.4, "w4");
  await until("the second rollback", () => changed() === "");
  await until("the end of the watch", () => world.list(RolloutWatch).length === 0);
  deepStrictEqual(world.list(ConfigRollback).map(({ spec }) => spec.isComplete), [true, true]);
  live.isUnhealthy = () => false;
  await site.maintain({ patchAttempt: 1 });
  await until("the retry", () => changed() === "w4,w5" && site.isSettled());
});

Deno.test("a changed machine that degrades beside an unchanged one is rolled back after the pause", async () => {
  await using site = await start();
  const { world, live, changed, until, stays } = site;
  await site.maintain({ pause: { except: ["w4"] } });
  await site.patch();
  await until("the canary", () => changed() === "w4" && site.slots().length === 0);
  await site.maintain({ pause: {} });
  live.isUnhealthy = hasPatch;
  await stays(2, "w4");
  ok(world.waitCodes().includes("RollbackProposed"));
  await site.maintain({});
  await until("the rollback", () => changed() !== "w4");
  await stays(2, "");
  ok(world.waitCodes().includes("PatchHeld"));
  await removeResource(world.state, ConfigPatch, "late");
  await until("the end", () => site.isSettled() && world.list(ConfigRollback).length === 0);
});

Deno.test("a machine that the rollback does not heal gets the patch again, and no other loses it", async () => {
  await using site = await start();
  const { world, live, changed, until } = site;
  await site.rollOut();
  live.isUnhealthy = ({ id }) => id === "w4";
  await until("the rollback", () => changed() !== "w4,w5");
  await site.stays(2, "w5");
  await until("the return of the patch", () => changed() !== "w5");
  await site.stays(3, "w4,w5");
  ok(world.waitCodes().includes("RollbackDidNotHeal"));
  deepStrictEqual(world.list(ConfigRollback), []);
});

Deno.test("a late rollback that needs a reboot is only proposed", async () => {
  await using site = await start();
  const { world, live } = site;
  await site.rollOut(REBOOTING);
  await site.stays(0.3, "w4,w5");
  live.isUnhealthy = hasPatch;
  await site.stays(3, "w4,w5");
  deepStrictEqual(world.list(ConfigRollback).map(({ spec }) => spec.skipReason), [
    "it needs a reboot",
  ]);
  await removeResource(world.state, ConfigPatch, "late");
  await site.until("the revert", () => site.changed() === "" && site.isSettled(), 20);
});

Deno.test("a reboot stops nothing, and after ten minutes nothing is stored or called", async () => {
  await using site = await start();
  const { world, live, stays } = site;
  await site.rollOut();
  await stays(0.3, "w4,w5");
  world.nodes.machines.at(-1)?.reboot(world.clock.nowMs());
  live.isUnhealthy = ({ id }) => id === "w5";
  await stays(9, "w4,w5");
  strictEqual(world.list(RolloutWatch).length, 1);
  await stays(1, "w4,w5");
  deepStrictEqual(world.list(RolloutWatch), []);
  ok(world.list(AppliedPatches).every(({ spec }) => spec.earlier === undefined));
  Object.assign(live, { isUnhealthy: hasPatch, calls: 0 });
  await stays(2, "w4,w5");
  strictEqual(live.calls, 0);
});

Deno.test("without automatic rollback, no machine is changed", async () => {
  await using site = await start(false);
  await site.rollOut();
  site.live.isUnhealthy = hasPatch;
  await site.stays(2, "w4,w5");
});

/** Gives the workers host entries, and returns a function that changes their one address. */
async function useHostEntries({ world, until, isSettled }: Awaited<ReturnType<typeof start>>) {
  const workersHave = (text: string): boolean =>
    world.nodes.machines.slice(3).every(({ active }) => active.text.includes(text));
  const moveTo = async (c1: string): Promise<void> => {
    await world.put(ClusterEndpoint, CLUSTER, {
      spec: { ownAddresses: { byMachine: { c1 }, bypassesRollouts: true } },
    });
    await until(`the address ${c1}`, () => workersHave(`ip: ${c1}`));
  };
  // Only a worker whose endpoint is the server's load balancer gets the entries.
  for (const { spec } of world.list(LoadBalancerConfig)) {
    const siderolinkEndpoint = "https://10.0.0.100:6443";
    await world.put(LoadBalancerConfig, CLUSTER, { spec: { ...spec, siderolinkEndpoint } });
  }
  for (const { spec } of world.list(ClusterConfigVersion)) {
    await world.put(ClusterConfigVersion, CLUSTER, { spec: { ...spec, bootsWithoutServer: true } });
  }
  await moveTo("10.0.0.1");
  await until("the endpoint", () => workersHave("batuta.internal:6443") && isSettled(), 30);
  return moveTo;
}

Deno.test("new control plane addresses do not end the watch of a patch", async () => {
  await using site = await start();
  const moveTo = await useHostEntries(site);
  await site.rollOut();
  await moveTo("10.0.0.2");
  await site.stays(1, "w4,w5");
  site.live.isUnhealthy = hasPatch;
  await site.until("both rollbacks", () => site.changed() === "");
  await moveTo("10.0.0.3");
  await site.stays(1, "");
});

Deno.test("a rolled back, risky or invalid patch holds no control plane address back", async () => {
  await using site = await start();
  const { world, until } = site;
  const moveTo = await useHostEntries(site);
  await site.maintain({ pause: { except: ["w4"] } });
  await site.patch();
  await until("the canary", () => site.changed() === "w4" && site.slots().length === 0);
  await site.maintain({ pause: {} });
  site.live.isUnhealthy = hasPatch;
  await site.stays(2, "w4");
  await site.maintain({});
  await until("the hold", () => site.changed() === "" && world.waitCodes().includes("PatchHeld"));
  const texts = () =>
    world.nodes.machines.map(({ active }) => active.text.replace(/ip: 10\S+/, ""));
  const before = texts();
  for (const [at, data] of [SYSCTL, PATCHES.encryption(true, 0), "machine: {a: b}"].entries()) {
    await site.patch(data);
    await site.stays(0.5, "");
    world.crashAfter(at + 1);
    await moveTo(`10.0.0.${at + 2}`);
    await site.stays(0.5, "");
    deepStrictEqual(texts(), before);
  }
});
