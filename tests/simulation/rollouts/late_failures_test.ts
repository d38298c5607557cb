// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A patch that degrades machines only after their health gate, with the real controllers in virtual time.

import { PATCHES } from "./writers.ts";
import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { put } from "../../../server/changes/testing.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { AppliedPatches, ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { type Machine, withShortIds } from "../world/machine.ts";
import { CLUSTER, setOf } from "../world/world.ts";
import { itemAt } from "./cell.ts";
import { startCluster } from "../world/cluster.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";
import { IN_CLUSTER } from "../world/user.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";

const MARK = "4711";
const SYSCTL = `{apiVersion: v1alpha1, kind: SysctlConfig, params: {fs.aio-max-nr: "${MARK}"}}`;
const REBOOTING = `machine: {env: {MARK: "${MARK}"}}`;

const hasPatch = ({ config }: Machine): boolean => config?.text.includes(`"${MARK}"`) === true;

/** Three control planes and the workers m4 and m5. A test decides whose kubelet is unhealthy. */
async function start() {
  const live = await startCluster({ workers: 2, talos: "1.14.0" });
  const { world } = live;
  const [m4, m5] = [itemAt(live.workers, 0), itemAt(live.workers, 1)];
  const changed = () => withShortIds(world.machines.filter(hasPatch).map(({ id }) => id).join());
  const slots = () => live.list(MachineSetSlots).flatMap(({ spec }) => spec.slots);
  live.onStep.push(() =>
    ok(slots().filter(({ machine }) => !world.machine(machine).isControlPlane).length <= 1)
  );
  const until = (event: string, holds: () => boolean, minutes = 10): Promise<void> =>
    live.until(`${event} happens`, holds, minutes * MINUTE_MS);
  const stays = (minutes: number, expected: string): Promise<void> =>
    live.keeps(`[${expected}] have the patch`, () => changed() === expected, minutes * MINUTE_MS);
  const isSettled = () =>
    slots().length === 0 &&
    live.list(ClusterMachineStatus).every(({ spec }) => spec.configUpToDate);
  const maintain = (spec: object) => live.user.put(ClusterMaintenance, CLUSTER, { spec });
  const patch = (data = SYSCTL) =>
    live.user.put(ConfigPatch, "late", {
      spec: { data },
      labels: { [LABEL_CLUSTER]: CLUSTER, [LABEL_MACHINE_SET]: setOf(false) },
    });
  const rollOut = async (data?: string): Promise<void> => {
    await patch(data);
    await until("the rollout", () => changed() === "m4,m5" && isSettled());
  };

  const helpers = { changed, slots, until, stays, isSettled, maintain, patch, rollOut };
  return {
    world,
    live,
    m4,
    m5,
    ...helpers,
    [Symbol.asyncDispose]: () => live[Symbol.asyncDispose](),
  };
}

Deno.test("after a rollout, each machine whose kubelet fails gets its patches back", async () => {
  await using site = await start();
  const { live, changed, until, stays } = site;
  await site.rollOut();
  await stays(2, "m4,m5");
  live.server?.crashAfter(0);
  await stays(1, "m4,m5");
  live.isUnhealthy = hasPatch;
  await until("both rollbacks", () => changed() === "");
  await until("the end of the watch", () => live.list(RolloutWatch).length === 0);
  await until("the gates", () => site.slots().length === 0);
  deepStrictEqual(live.list(ConfigRollback).map(({ spec }) => spec.isComplete), [true, true]);
  live.isUnhealthy = () => false;
  await site.maintain({ patchAttempt: 1 });
  await until("the retry", () => changed() === "m4,m5" && site.isSettled());
});

Deno.test("a changed machine that degrades beside an unchanged one is rolled back after the pause", async () => {
  await using site = await start();
  const { live, changed, until, stays } = site;
  await site.maintain({ pause: { except: [site.m4.id] } });
  await site.patch();
  await until("the canary", () => changed() === "m4" && site.slots().length === 0);
  await site.maintain({ pause: {} });
  live.isUnhealthy = hasPatch;
  await stays(2, "m4");
  ok(live.waitCodes.includes("RollbackProposed"));
  await site.maintain({});
  await until("the rollback", () => changed() !== "m4");
  await stays(2, "");
  ok(live.waitCodes.includes("PatchHeld"));
  await live.user.delete(ConfigPatch, "late");
  await until("the end", () => site.isSettled() && live.list(ConfigRollback).length === 0);
});

Deno.test("a late rollback that needs a reboot is only proposed", async () => {
  await using site = await start();
  const { live } = site;
  await site.rollOut(REBOOTING);
  await site.stays(0.3, "m4,m5");
  live.isUnhealthy = hasPatch;
  await site.stays(3, "m4,m5");
  deepStrictEqual(live.list(ConfigRollback).map(({ spec }) => spec.skipReason), [
    "it needs a reboot",
    "it needs a reboot",
  ]);
  await live.user.delete(ConfigPatch, "late");
  await site.until("the revert", () => site.changed() === "" && site.isSettled(), 20);
});

Deno.test("a reboot stops nothing, and after ten minutes nothing is stored or called", async () => {
  await using site = await start();
  const { live, stays } = site;
  await site.rollOut();
  await stays(0.3, "m4,m5");
  site.m5.reboot();
  live.isUnhealthy = ({ id }) => id === site.m5.id;
  await stays(9, "m4,m5");
  strictEqual(live.list(RolloutWatch).length, 1);
  await stays(1, "m4,m5");
  deepStrictEqual(live.list(RolloutWatch), []);
  ok(live.list(AppliedPatches).every(({ spec }) => spec.earlier === undefined));
  // The server diagnoses any machine that is not ready.
  live.isUnhealthy = () => false;
  await stays(0.5, "m4,m5");
  deepStrictEqual(live.list(MachineObservation), []);
  let reads = 0;
  for (const { components } of site.world.machines) {
    ok(components);
    const read = components.readComponents.bind(components);
    components.readComponents = () => {
      reads++;
      return read();
    };
  }
  await stays(2, "m4,m5");
  strictEqual(reads, 0);
  live.isUnhealthy = hasPatch;
  await stays(2, "m4,m5");
});

/** Gives a control plane another address, and waits until the host entries of the workers have it. */
async function moveTo(live: RolloutSite, address: string): Promise<void> {
  itemAt(live.controlPlanes, 0).address = address;
  await live.until(
    `the workers get ${address}`,
    () => live.workers.every(({ config }) => config?.text.includes(`ip: ${address}`)),
    10 * MINUTE_MS,
  );
}

Deno.test("new control plane addresses do not end the watch of a patch", async () => {
  await using site = await start();

  await site.rollOut();
  await moveTo(site.live, "10.0.0.102");
  await site.stays(1, "m4,m5");
  site.live.isUnhealthy = hasPatch;
  await site.until("both rollbacks", () => site.changed() === "");
  await moveTo(site.live, "10.0.0.103");
  await site.stays(1, "");
});

Deno.test("a rolled back, risky or invalid patch holds no control plane address back", async () => {
  await using site = await start();
  const { live, until } = site;

  await site.maintain({ pause: { except: [site.m4.id] } });
  await site.patch();
  await until("the canary", () => site.changed() === "m4" && site.slots().length === 0);
  await site.maintain({ pause: {} });
  site.live.isUnhealthy = hasPatch;
  await site.stays(2, "m4");
  await site.maintain({});
  await until("the hold", () => site.changed() === "" && live.waitCodes.includes("PatchHeld"));
  const texts = () =>
    site.world.machines.map(({ config }) => config?.text.replace(/ip: 10\S+/g, ""));
  const before = texts();
  for (const [at, data] of [SYSCTL, PATCHES.encryption(true, 0), "machine: {a: b}"].entries()) {
    await site.patch(data);
    await site.stays(0.5, "");
    live.server?.crashAfter(at + 1);
    await moveTo(site.live, `10.0.0.10${at + 2}`);
    await site.stays(0.5, "");
    deepStrictEqual(texts(), before);
  }
});

Deno.test("auto-revert takes back the patch that has broken its canary", async () => {
  await using site = await start();
  const { live, live: { user }, changed, until } = site;
  await user.edit(Cluster, CLUSTER, {}, { [SETTINGS.autoRevertMs.key]: "1m" });
  live.isUnhealthy = hasPatch;
  await user.client.apply(
    () => [put(ConfigPatch, "late", { spec: { data: SYSCTL }, labels: IN_CLUSTER })],
  );
  await until("the canary", () => changed() === "m4");
  await until("the revert", () => changed() !== "m4");
  await site.stays(2, "");
  deepStrictEqual(live.list(ConfigPatch), []);
});
