// SPDX-License-Identifier: AGPL-3.0-or-later

// The machine "a" of set "one" has passed the health gate in an upgrade, and "b" of set "two" is next.

import { timestampFromMs, timestampNow } from "@bufbuild/protobuf/wkt";
import { strictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { LABEL_CLUSTER, LABEL_CONNECTED, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { fakeEtcd } from "../../safety/etcd/testing.ts";
import {
  createRunningMachine,
  fakeComponents,
  HEALTHY_KUBERNETES,
} from "../../safety/evidence/testing.ts";
import { machineSetSlotsController } from "../scheduler.ts";

const SETS = { a: "one", b: "two" } as const;
const UPGRADED = { machine: "a", purpose: "upgrade", wasWell: true };

function labelsOf(id: keyof typeof SETS): Record<string, string> {
  return { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: SETS[id], [LABEL_CONNECTED]: "" };
}

function createPorts() {
  const components = fakeComponents(false);
  return {
    clock: systemClock,
    talos: { ...fakeEtcd("a"), readComponents: () => Promise.resolve(components) },
    kubernetes: { ...HEALTHY_KUBERNETES, list: () => Promise.resolve([]) },
  };
}

async function start(controller: Controller): Promise<Harness> {
  const harness = startHarness(controller);
  await harness.create(ClusterBootstrapStatus, "c", { bootstrapped: true });
  for (const id of ["a", "b"] as const) {
    const labels = labelsOf(id);
    const metadata = { labels };
    await createRunningMachine(harness, id);
    await harness.create(MachineSet, SETS[id], {}, { labels });
    await harness.create(MachineSetNode, id, {}, metadata);
    await harness.create(ClusterMachine, id, { kubernetesVersion: "1.34.1" }, { labels });
    await harness.create(ClusterMachineStatus, id, {
      ready: true,
      configUpToDate: true,
    }, metadata);
  }
  return harness;
}

async function createUpgrades(harness: Harness): Promise<void> {
  const target = { version: "1.13.0" };
  const done = { standing: UpgradeState.CURRENT, target, installed: target };
  await harness.create(MachineUpgrade, "a", done, { labels: labelsOf("a") });
  const due = { standing: UpgradeState.DUE, target };
  await harness.create(MachineUpgrade, "b", due, { labels: labelsOf("b") });
}

Deno.test("a set keeps its upgraded machines until the Talos upgrade of the cluster ends", async () => {
  await using harness = await start(machineSetSlotsController(createPorts()));
  const changedAfterRestart = async () => {
    await harness.restart();
    await harness.settled();
    return (await harness.find(MachineSetSlots, "one"))?.spec.changed.length;
  };
  await createUpgrades(harness);
  await harness.create(Cluster, "c", { talosVersion: "1.13.0" });
  await harness.settled();
  await harness.update(MachineSetSlots, "one", { changed: [UPGRADED, { machine: "patched" }] });
  strictEqual(await changedAfterRestart(), 1);
  const target = { version: "1.13.0" };
  const unfinished = [
    { standing: UpgradeState.FAILED, target },
    { standing: UpgradeState.CHECKING, target },
    { standing: UpgradeState.UNFIT, target },
    { standing: UpgradeState.AWAY, target, since: timestampNow() },
    { standing: UpgradeState.CURRENT, target: { version: "1.12.0" } },
  ];
  for (const spec of unfinished) {
    await harness.update(MachineUpgrade, "b", spec);
    strictEqual(await changedAfterRestart(), 1, UpgradeState[spec.standing]);
  }
  const poweredOff = { standing: UpgradeState.AWAY, target, since: timestampFromMs(0) };
  for (const spec of [{ standing: UpgradeState.CURRENT, target }, poweredOff]) {
    await harness.update(MachineUpgrade, "b", spec);
    await harness.settled();
    await harness.update(MachineSetSlots, "one", { changed: [UPGRADED] });
    strictEqual(await changedAfterRestart(), 0, UpgradeState[spec.standing]);
  }
});
