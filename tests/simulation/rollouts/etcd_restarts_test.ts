// SPDX-License-Identifier: AGPL-3.0-or-later

/** Changes for which Talos 1.15 restarts etcd at once, and reboots nothing. @module */

import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { repetitions, WITH_FULL_TIER } from "../../support/full_tier.ts";
import { LAYOUT } from "../world/cluster.ts";
import type { Fixture } from "../world/fixture.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";
import { CLUSTER, labelsOf, setOf } from "../world/world.ts";
import {
  expectOutput,
  has,
  listReached,
  scenario,
  settle,
  untilRolledBack,
  wrapPorts,
} from "./scenario.ts";

const ON_1_15 = { talos: "1.15.0", controlPlanes: 3, workers: 1 };
const GOOD = "election-timeout";
const BAD = "heartbeat-interval";

function patchOf({ site }: Fixture, flag: string): string {
  const args = `extraArgs: {${flag}: "${flag === BAD ? "no-such-value" : "2000"}"}`;
  return site.controlPlanes.some(has("kind: EtcdMemberConfig"))
    ? `{apiVersion: v1alpha1, kind: EtcdMemberConfig, ${args}}`
    : `cluster: {etcd: {${args}}}`;
}

function setFlag(fixture: Fixture, flag: string): Promise<void> {
  const spec = { data: patchOf(fixture, flag) };
  return fixture.site.user.put(ConfigPatch, "etcd", { spec, labels: labelsOf(true) });
}

function keepQuorum({ site, world }: Fixture): void {
  site.onStep.push(() => site.expect("etcd keeps its quorum", world.etcd.hasQuorum));
}

function expectNoReboot({ site }: Fixture): void {
  site.expect("nothing reboots", site.calls.all.every(({ action }) => action !== "reboot"));
}

scenario("an etcd flag restarts one member at a time, whatever the strategy", async (fixture) => {
  const { site, world } = fixture;
  keepQuorum(fixture);
  await site.user.setBudget("unlimited");
  await site.user.edit(ClusterMaintenance, CLUSTER, { controlPlaneWatch: "0s" });
  await site.user.edit(MachineSet, setOf(true), {
    updateStrategy: 0,
    updateStrategyConfig: { rolling: { maxParallelism: 3 } },
  });
  site.calls.listeners.push(({ action }) =>
    site.expect(
      "all members run before the next restart",
      action !== "restart etcd" || world.etcd.members.every(({ isRunning }) => isRunning),
    )
  );
  await expectOutput(
    fixture,
    `patch create etcd --cluster ${CLUSTER} --set control-planes --file FILE --now`,
    /Restarts etcd on 3 control planes for the change of \S+extraArgs, one member at a time/,
    { file: patchOf(fixture, GOOD) },
  );
  await settle(fixture, "all have the flag", () => site.controlPlanes.every(has(GOOD)));
  const restarts = site.calls.all.filter(({ action }) => action === "restart etcd");
  site.expect("each member restarts once", restarts.length === 3);
  expectNoReboot(fixture);
}, ON_1_15);

for (const controlPlanes of repetitions([3, 2, 1])) {
  scenario(
    `a flag that breaks etcd stops at one of ${controlPlanes}, and is rolled back`,
    async (fixture) => {
      const { site, world } = fixture;
      if (controlPlanes === 3) keepQuorum(fixture);
      await setFlag(fixture, BAD);
      await untilRolledBack(fixture, /etcd keeps exiting/);
      await site.until("all members run", () => world.etcd.members.every((each) => each.isRunning));
      await site.pass(3 * MINUTE_MS);
      site.expect("one member got the flag", listReached(fixture, BAD).length === 1);
      expectNoReboot(fixture);
    },
    { ...ON_1_15, controlPlanes },
  );
}

/** Loses a member after the slot was assigned, and expects the others to wait for it. */
async function expectHoldForLostMember(
  fixture: Fixture,
  start: () => Promise<unknown>,
): Promise<void> {
  const { site, world } = fixture;
  keepQuorum(fixture);
  let lost: Machine | undefined;
  // The dry run follows the scheduler's check of etcd, and precedes the change.
  await wrapPorts(fixture, (ports) => ({
    ...ports,
    talos: {
      ...ports.talos,
      tryConfiguration(target, ...rest) {
        const { version } = site.controlPlanes.find(({ id }) => id === target.machineId) ?? {};
        if (lost === undefined && version === ON_1_15.talos) {
          lost = site.controlPlanes.find(({ id }) => id !== target.machineId);
          lost?.shutDown();
          lost?.cutPower(Infinity);
        }
        return ports.talos.tryConfiguration(target, ...rest);
      },
    },
  }));
  await start();
  await site.until("a member is lost", () => lost !== undefined, 20 * MINUTE_MS);
  await site.keeps(
    "no member restarts",
    () => site.calls.all.every(({ action }) => action !== "restart etcd"),
    5 * MINUTE_MS,
  );
  site.expect("the wait names the quorum", site.waitCodes.includes("EtcdQuorumAtRisk"));
  lost?.switchOn();
  await settle(fixture, "all have the flag", () => site.controlPlanes.every(has(GOOD)));
  site.expect("all members run", world.etcd.members.every(({ isRunning }) => isRunning));
}

scenario(
  "a member that fails after the slot was assigned holds the restart",
  (fixture) => expectHoldForLostMember(fixture, () => setFlag(fixture, GOOD)),
  ON_1_15,
);

async function upgradeWithFlag(fixture: Fixture): Promise<void> {
  const { user } = fixture.site;
  const spec = { version: ON_1_15.talos, compatibleKubernetesVersions: [LAYOUT.kubernetes] };
  await user.put(OfferedTalosVersion, spec.version, { spec });
  await fixture.ctl("rollout pause one");
  await setFlag(fixture, GOOD);
  await user.requestVersion("talosVersion", spec.version);
  await fixture.wait(1);
  await fixture.ctl("rollout resume one --no-wait");
}

if (WITH_FULL_TIER) {
  scenario(
    "a lost member also holds a flag that has waited for the upgrade to 1.15",
    (fixture) => expectHoldForLostMember(fixture, () => upgradeWithFlag(fixture)),
    { ...ON_1_15, talos: "1.14.9", workers: 0 },
  );
}

scenario("a plan warns once of a single member, also if it may reboot", async (fixture) => {
  fixture.powerOff("cp-1");
  await fixture.wait(3);
  const plan = await expectOutput(
    fixture,
    `patch create etcd --cluster ${CLUSTER} --set control-planes --file FILE --dry-run`,
    /^(?=[^]*may reboot)(?=[^]*Restarts etcd)/,
    { file: patchOf(fixture, GOOD) },
  );
  const warnings = plan.match(/etcd has only 1 member|until etcd can keep its quorum/g);
  fixture.site.expect(`there is one warning in:\n${plan}`, warnings?.length === 1);
}, { ...ON_1_15, controlPlanes: 1 });
