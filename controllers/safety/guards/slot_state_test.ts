// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_MAY_DRAIN,
} from "../../../resources/labels.ts";
import { createWorld, type World } from "../../rollout/disruption/testing_world.ts";
import { findChangeBlocker, mayRequestSlot, SLOT_STATE } from "./slot_state.ts";

const SLOT = { machine: "w", number: 1n };

async function read(change: (world: World) => unknown, id = "w") {
  const world = createWorld();
  world.put(MachineSetSlots, "s", { slots: [SLOT], changed: [SLOT] });
  change(world);
  return await SLOT_STATE.read(world.put(ClusterMachine, id, {}), world.reader);
}

const waitsFor = (reasonCode: string) => (w: World) =>
  w.put(MachineSetSlots, "s", { slots: [], reason: "a", reasonCode });

function leave(world: World): void {
  world.put(MachineSetNode, "w", {}, { [ANNOTATION_MAY_DRAIN]: "" });
  world.edit(MachineSetNode, "w", { phase: "tearingDown" });
}

Deno.test("a machine is changed only with its own unreturned slot, and without a lock", async () => {
  const WAITS = "WaitingForRolloutSlot";
  const cases: readonly (readonly [(world: World) => unknown, string | undefined, boolean])[] = [
    [() => {}, undefined, true],
    [(w) => w.put(MachineSetSlots, "s", { slots: [{ ...SLOT, machine: "x" }] }), WAITS, true],
    [(w) => w.put(MachineSetSlots, "s", { slots: [{ ...SLOT, purpose: "upgrade" }] }), WAITS, true],
    [(w) => w.put(MachineSetSlots, "s", { slots: [], reboots: ["w"] }), WAITS, true],
    [(w) => w.put(ClusterMachineConfigStatus, "w", { returnedSlot: 1n }), WAITS, true],
    [waitsFor("WaitingForHealthyMachine"), WAITS, true],
    [waitsFor("RolloutStopped"), "RolloutStopped", true],
    [(w) => w.put(Cluster, "c", {}, { [ANNOTATION_CLUSTER_LOCKED]: "" }), "ClusterLocked", false],
    [
      (w) => w.put(MachineSetNode, "w", {}, { [ANNOTATION_MACHINE_LOCKED]: "" }),
      "MachineLocked",
      false,
    ],
    [(w) => w.put(RestoreCheck, "c", { pending: ["w"] }), "WaitingForRestoreCheck", false],
    [leave, "NotApplicable", false],
  ];
  for (const [change, ...expected] of cases) {
    const state = await read(change);
    deepStrictEqual([findChangeBlocker(state)?.code, mayRequestSlot(state)], expected, `${change}`);
  }
});

Deno.test("whether a machine was changed does not depend on the reason that its set displays", async () => {
  for (const reasonCode of ["", "RolloutStopped", "EtcdQuorumAtRisk"]) {
    const change = (w: World) => w.put(MachineSetSlots, "s", { changed: [SLOT], reasonCode });
    strictEqual((await read(change)).wasChanged, true, reasonCode);
  }
  strictEqual((await read(waitsFor("RolloutStopped"), "a")).wasChanged, undefined);
});

Deno.test("a machine sees its rank only in a wave", async () => {
  const { isOldest, isLeaving } = await read(() => {});
  deepStrictEqual([isOldest, isLeaving], [undefined, undefined]);
  strictEqual(
    (await read((w) => w.put(MachineSetSlots, "s", { slots: [{ ...SLOT, wave: {} }] }))).isOldest,
    true,
  );
});

Deno.test("only a control plane of a bootstrapped cluster joins etcd", async () => {
  const joins = async (id: string, bootstrapped: boolean) =>
    (await read((w) => w.put(ClusterBootstrapStatus, "c", { bootstrapped }), id)).joinsEtcd;
  deepStrictEqual([await joins("a", true), await joins("a", false), await joins("w", true)], [
    true,
    false,
    false,
  ]);
});
