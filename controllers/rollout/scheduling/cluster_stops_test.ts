// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { MachineObservationSpec_Phase as Health } from "../../../proto/gen/batuta/observation_pb.ts";
import {
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { createWorld, reconcile, type World } from "../disruption/testing_world.ts";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { machineSetSlotsController } from "../scheduler.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { DisruptionPurpose, RebootSlot } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { ANNOTATION_MACHINE_LOCKED, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { clusterDisruptionsController } from "./cluster_disruptions.ts";

// The worker "x" of the set "other" has received a change and is unready. "w" of the set "s" is next.
const CHANGE = { kind: Kind.PATCH, subject: "p", revision: "2" };
const RECEIVED = { change: CHANGE, phase: Phase.PASSED, received: timestampFromMs(2) };
const WITHDRAWN = {
  change: { ...CHANGE, revision: "1" },
  isSuperseded: true,
  received: timestampFromMs(1),
};
const SLOT = { machine: "x", wasWell: true };
const LONG_AGO = timestampFromMs(1);

function upgrade(world: World): void {
  const change = { kind: Kind.TALOS, revision: "1.13.0" };
  world.put(Cluster, "c", { talosVersion: "1.13.0" });
  world.put(MachineUpgrade, "w", { slotRequest: SlotRequest.HEALTHY });
  world.put(MachineRolloutStatus, "w", { rollouts: [{ change }] });
  world.put(MachineRolloutStatus, "x", { rollouts: [{ ...RECEIVED, change }] });
}

function reboot(world: World): void {
  world.put(ClusterMachineConfigStatus, "w", { slotRequest: SlotRequest.NONE });
  world.put(MachineDisruption, "w", { rebootSlot: RebootSlot.REQUESTED });
}

function holdReboot(world: World, phase: Health): void {
  reboot(world);
  world.put(MachineSetSlots, "other", { rebooted: [{ ...SLOT, purpose: "reboot" }] });
  world.put(MachineDisruption, "x", { rebootSlot: RebootSlot.HELD });
  world.edit(MachineDisruption, "x", { labels: { [LABEL_MACHINE_SET]: "other" } });
  world.put(MachineObservation, "x", { phase });
}

function enterGate(world: World, preRebootBootId: string): void {
  world.put(MachineSetSlots, "other", { slots: [SLOT] });
  world.put(ClusterMachineConfigStatus, "x", { gate: GateState.PENDING, preRebootBootId });
}

function editPatch(world: World, earlierPhase: Phase): void {
  world.put(MachineRolloutStatus, "x", {
    rollouts: [{ ...WITHDRAWN, phase: earlierPhase }, RECEIVED],
  });
  world.put(MachineRolloutStatus, "w", {
    rollouts: [{ ...WITHDRAWN, phase: Phase.PASSED }, { change: CHANGE }],
  });
}

async function schedule(
  prepare: (world: World) => unknown,
): Promise<{ started: number; reason: string; world: World }> {
  const world = createWorld();
  for (const id of ["s", "other"]) world.put(MachineSet, id, {});
  world.put(MachineSetSlots, "other", { changed: [SLOT] });
  world.put(TalosMachineStatus, "x", liveStatus(false));
  world.put(MachineRolloutStatus, "x", { rollouts: [RECEIVED] });
  world.put(MachineRolloutStatus, "w", { rollouts: [{ change: CHANGE }] });
  world.put(ClusterMachineConfigStatus, "w", { slotRequest: SlotRequest.HEALTHY });
  prepare(world);
  for (
    const type of [
      ClusterMachine,
      ClusterMachineConfigStatus,
      ClusterMachineStatus,
      MachineSetNode,
      MachineObservation,
    ]
  ) {
    world.edit(type, "x", { labels: { [LABEL_MACHINE_SET]: "other" } });
  }
  const clock = { ...systemClock, ...world.ports.clock };
  const result = await reconcile(
    world,
    machineSetSlotsController({ ...world.ports, clock }),
    MachineSetSlots,
    "s",
  );
  const { slots = [], reboots = [], reason = "" } = result?.spec ?? {};
  return { started: slots.length + reboots.length, reason, world };
}

const STOPPED: Readonly<Record<string, (world: World) => unknown>> = {
  "the same patch": () => {},
  "the patch while it is in the health gate": (world) => enterGate(world, ""),
  "the same upgrade": upgrade,
  "the edit of a patch that had passed": (world) => editPatch(world, Phase.PASSED),
  "the patch after its own set has finished": (world) => {
    world.put(MachineSetSlots, "other", { changed: [] });
    world.put(MachineObservation, "x", { phase: Health.DEGRADED });
  },
  "the patch after its own set has finished, before the failure is stored": (world) => {
    world.put(MachineSetSlots, "other", { changed: [] });
    world.put(MachineObservation, "x", { phase: Health.PASSED });
  },
  "the patch after it has got a further change": (world) => {
    const further = { change: { kind: Kind.REBOOT }, received: timestampFromMs(3) };
    world.put(MachineRolloutStatus, "x", { rollouts: [RECEIVED, further] });
  },
  "reboots if it fails the health gate of its reboot": (world) => holdReboot(world, Health.FAILED),
  "reboots after its reboot": (world) => {
    reboot(world);
    world.put(MachineSetSlots, "other", { rebooted: [{ ...SLOT, purpose: "reboot" }] });
  },
};

for (const [name, prepare] of Object.entries(STOPPED)) {
  Deno.test(`an unhealthy machine of another set stops ${name}`, async () => {
    const { started, reason } = await schedule(prepare);
    strictEqual(started, 0);
    match(reason, /x is unhealthy after/);
  });
}

const NOT_STOPPED: Readonly<Record<string, (world: World) => unknown>> = {
  "it is healthy": (world) => world.put(TalosMachineStatus, "x", liveStatus(true)),
  "it was unhealthy before": (world) =>
    world.put(MachineSetSlots, "other", { changed: [{ machine: "x" }] }),
  "it reboots for its change": (world) => enterGate(world, "boot-1"),
  "it is locked": (world) =>
    world.put(MachineSetNode, "x", {}, { [ANNOTATION_MACHINE_LOCKED]: "" }),
  "it is switched off": (world) => world.put(ClusterMachineStatus, "x", { silentSince: LONG_AGO }),
  "it is out of service": (world) => world.put(ClusterMachineStatus, "x", { outOfService: {} }),
  "the next machine is broken": (world) =>
    world.put(ClusterMachineStatus, "w", { unreadySince: LONG_AGO }),
  "another patch is next": (world) =>
    world.put(MachineRolloutStatus, "w", { rollouts: [{ change: { ...CHANGE, subject: "q" } }] }),
  "a reboot is next": reboot,
  "the fix of both machines is next": (world) => editPatch(world, Phase.FAILED),
  "its requested reboot is under way": (world) => holdReboot(world, Health.VERIFYING),
  "the patch is rolled back on both machines": (world) => {
    const rollouts = [{ ...RECEIVED, phase: Phase.ROLLING_BACK }];
    for (const id of ["x", "w"]) world.put(MachineRolloutStatus, id, { rollouts });
  },
  "Kubernetes is rolled back": (world) => world.put(KubernetesRollout, "c", { isReverting: true }),
  "Talos is rolled back": (world) => {
    upgrade(world);
    world.put(TalosUpgradeStatus, "c", {
      lastUpgradeVersion: "1.13.0",
      currentUpgradeVersion: "1.14.0",
    });
  },
};

for (const [name, prepare] of Object.entries(NOT_STOPPED)) {
  Deno.test(`a changed machine of another set stops nothing if ${name}`, async () => {
    strictEqual((await schedule(prepare)).started, 1);
  });
}

Deno.test("a slot holder that waits for the budget gets none after its rollout has stopped", async () => {
  for (const isHealthy of [true, false]) {
    const { world } = await schedule((world) => {
      world.put(TalosMachineStatus, "x", liveStatus(isHealthy));
      const failedChecks = isHealthy
        ? []
        : [{ check: "kubelet", message: "kubelet is not running" }];
      world.put(MachineObservation, "x", { phase: Health.PASSED, failedChecks });
      world.put(MachineSetSlots, "s", { slots: [{ machine: "w", number: 1n, wasWell: true }] });
      world.put(MachineDisruption, "w", { purpose: DisruptionPurpose.CONFIG });
    });
    const budget = await reconcile(
      world,
      clusterDisruptionsController(world.ports),
      ClusterDisruptions,
      "c",
    );
    strictEqual(budget?.spec.grants.length, Number(isHealthy));
    strictEqual(budget.spec.waits.some(({ mustYield }) => mustYield), !isHealthy);
  }
});
