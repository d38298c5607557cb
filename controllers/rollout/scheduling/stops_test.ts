// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, notStrictEqual, strictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { fakeEtcd } from "../../safety/etcd/testing.ts";
import {
  createRunningMachine,
  fakeComponents,
  HEALTHY_KUBERNETES,
} from "../../safety/evidence/testing.ts";
import { machineSetSlotsController } from "../scheduler.ts";
import type { SlotFields } from "../../safety/guards/slot_state.ts";
import { observerController } from "../observer/testing.ts";

const LABELS = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s", [LABEL_CONNECTED]: "" };
const WANTS = { slotRequest: SlotRequest.HEALTHY };

/** A rolling set of the ready workers a, b and c, in which `a` holds the slot and `b` waits. */
async function startFixture() {
  const world = { crashed: "", offsetMs: 0 };
  const ports: Parameters<typeof machineSetSlotsController>[0] = {
    talos: {
      ...fakeEtcd("a"),
      readComponents: ({ machineId }) =>
        Promise.resolve({
          ...fakeComponents(false),
          kubelet: { startedMs: 2, isHealthy: machineId !== world.crashed },
        }),
    },
    kubernetes: HEALTHY_KUBERNETES,
    clock: { ...systemClock, nowMs: () => systemClock.nowMs() + world.offsetMs },
  };
  const harness = startHarness(machineSetSlotsController(ports), observerController(ports));
  for (const id of "abc") {
    await createRunningMachine(harness, id);
    await harness.create(ClusterMachine, id, {}, { labels: LABELS });
    const summary = { ready: true, configUpToDate: id !== "b" };
    await harness.create(ClusterMachineStatus, id, summary, { labels: LABELS });
    const slot = id === "c" ? {} : WANTS;
    await harness.create(ClusterMachineConfigStatus, id, slot, { labels: LABELS });
  }
  await harness.create(MachineSet, "s", { updateStrategy: 1 }, { labels: LABELS });
  await untilSlots(harness, "a", "WaitingForRolloutSlot");
  return { world, harness };
}

async function report(harness: Harness, id: string, slot: Partial<SlotFields>) {
  await harness.update(ClusterMachineConfigStatus, id, slot, { labels: LABELS });
}

async function untilSlots(harness: Harness, holders: string, code: string, reason = /./) {
  await harness.eventually(MachineSetSlots, "s", ({ spec }) => {
    strictEqual(spec.slots.map(({ machine }) => machine).join(), holders);
    deepStrictEqual(spec.reasonCode, code);
    match(spec.reason, reason);
  });
}

Deno.test("a machine that crashes after the health gate stops the rollout", async () => {
  const { world, harness } = await startFixture();
  await using _ = harness;
  world.crashed = "a";
  await report(harness, "a", { returnedSlot: 1n });
  await untilSlots(harness, "", "WaitingForHealthyMachine", /a is unhealthy .*kubelet is not/);
  await harness.settled();
  for (const id of "bc") {
    world.offsetMs += 80_000;
    await report(harness, id, { slotRequest: SlotRequest.UNHEALTHY });
    await harness.settled();
  }
  await untilSlots(harness, "", "RolloutStopped");
});

Deno.test("a lost worker is not skipped for a ready worker that never got its change", async () => {
  const { harness } = await startFixture();
  await using _ = harness;
  await report(harness, "a", { gate: GateState.LOST });
  await harness.settled();
  const { slots } = (await harness.eventually(MachineSetSlots, "s")).spec;
  deepStrictEqual(slots.map(({ machine }) => machine), ["a"]);
});

Deno.test("a lost worker is skipped once its change has been reverted", async () => {
  const { harness } = await startFixture();
  await using _ = harness;
  await harness.update(ClusterMachineStatus, "a", { configUpToDate: false }, { labels: LABELS });
  await report(harness, "a", { gate: GateState.LOST });
  await harness.eventually(MachineSetSlots, "s", ({ spec }) => {
    deepStrictEqual(spec.slots.map(({ machine }) => machine), ["a", "b"]);
  });
});

/** The broken machine `a` returns the slot of an upgrade, and is then in the given state. */
async function stopsPatchAfterUpgrade(state: UpgradeState): Promise<void> {
  const { world, harness } = await startFixture();
  await using _ = harness;
  const upgrade = (standing: UpgradeState, slot: Partial<SlotFields>) =>
    [MachineUpgrade, "a", { standing, ...slot }, { labels: LABELS }] as const;
  world.crashed = "a";
  await harness.create(...upgrade(UpgradeState.DUE, { slotRequest: SlotRequest.UNHEALTHY }));
  await report(harness, "a", { returnedSlot: 1n });
  await harness.eventually(MachineSetSlots, "s", ({ spec }) => {
    strictEqual(spec.slots[0]?.purpose, "upgrade");
  });
  await harness.update(...upgrade(state, { returnedSlot: 2n }));
  await untilSlots(harness, "", "WaitingForHealthyMachine", /a is unhealthy/);
}

for (const state of ["FAILED", "DUE", "CHECKING", "AWAY"] as const) {
  Deno.test(`a broken machine whose Talos upgrade is ${state} still stops a patch`, () =>
    stopsPatchAfterUpgrade(UpgradeState[state]));
}

Deno.test("no healthy machine is upgraded before a broken one that is due for its rollback", async () => {
  const { world, harness } = await startFixture();
  await using _ = harness;
  const due = (id: string, ill: boolean, slot: Partial<SlotFields>) =>
    [MachineUpgrade, id, { standing: UpgradeState.DUE, ill, ...slot }, { labels: LABELS }] as const;
  world.crashed = "a";
  await harness.create(...due("a", true, { slotRequest: SlotRequest.UNHEALTHY }));
  await report(harness, "a", { returnedSlot: 1n });
  await harness.eventually(MachineSetSlots, "s", ({ spec }) => {
    strictEqual(spec.slots[0]?.purpose, "upgrade");
  });
  await harness.create(...due("b", false, WANTS));
  await harness.update(...due("a", true, { returnedSlot: 2n }));
  await harness.settled();
  deepStrictEqual((await harness.eventually(MachineSetSlots, "s")).spec.slots, []);
  // The upgrade order does not prefer a machine that Talos reports as ready.
  await harness.update(...due("a", false, { returnedSlot: 2n }));
  await harness.eventually(MachineSetSlots, "s", ({ spec }) => {
    strictEqual(spec.slots[0]?.machine, "b");
  });
});

Deno.test("a control plane that has just booted gets no slot that tolerates its etcd", async () => {
  let offsetMs = 0;
  await using harness = startHarness(machineSetSlotsController({
    talos: {
      ...fakeEtcd("a"),
      etcdStatus: () => Promise.reject(new CodedError("unavailable", "etcd is not running")),
      readComponents: () => Promise.resolve({ ...fakeComponents(true), isEtcdHealthy: false }),
    },
    kubernetes: HEALTHY_KUBERNETES,
    clock: { ...systemClock, nowMs: () => systemClock.nowMs() + offsetMs },
  }));
  const labels = { ...LABELS, [LABEL_CONTROL_PLANE_ROLE]: "" };
  await createRunningMachine(harness, "a");
  await harness.create(ClusterBootstrapStatus, "c", { bootstrapped: true });
  await harness.create(ClusterMaintenance, "c", { controlPlaneWatch: "1s" });
  await harness.create(ClusterMachine, "a", {}, { labels });
  await harness.create(ClusterMachineStatus, "a", { stage: Stage.BOOTING }, { labels });
  await harness.create(ClusterMachineConfigStatus, "a", WANTS, { labels });
  await harness.create(MachineSet, "s", {}, { labels });
  await untilSlots(harness, "", "WaitingForHealthBaseline", /etcd/);
  offsetMs += 5_000;
  await report(harness, "a", { slotRequest: SlotRequest.UNHEALTHY });
  await harness.settled();
  await untilSlots(harness, "", "WaitingForHealthBaseline");
  offsetMs += 30_000;
  await harness.eventually(MachineSetSlots, "s", ({ spec }) => {
    notStrictEqual(spec.reasonCode, "WaitingForHealthBaseline");
  });
});

Deno.test("a changed machine that is out of service stops the rollout only if it had failed before", async () => {
  for (const hadFailed of [false, true]) {
    const { world, harness } = await startFixture();
    await using _ = harness;
    world.crashed = "a";
    const summary = { ready: false, configUpToDate: true, outOfService: { hadFailed } };
    await harness.update(ClusterMachineStatus, "a", summary, { labels: LABELS });
    await report(harness, "a", { returnedSlot: 1n });
    if (hadFailed) await untilSlots(harness, "", "WaitingForHealthyMachine", /a is unhealthy/);
    else await untilSlots(harness, "b", "", /^$/);
  }
});
