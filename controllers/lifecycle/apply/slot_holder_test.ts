// SPDX-License-Identifier: AGPL-3.0-or-later

// A control plane that already holds a rollout slot gets a change that reboots it.

import { strictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import type { ApplyEffect } from "../../../talos/api.ts";
import { fakeEtcd } from "../../safety/etcd/testing.ts";
import {
  createRunningMachine,
  fakeComponents,
  HEALTHY_KUBERNETES,
} from "../../safety/evidence/testing.ts";
import {
  clusterMachineConfigStatusController,
  type ConfigStatusPorts,
} from "./cluster_machine_config_status.ts";
import { disruptionControllers } from "../../rollout/disruption/testing.ts";
import { ETCD_DOWN_MS } from "../../safety/timers.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";

const CONTROLLER = "config.ClusterMachineConfigStatusController";
const LABELS = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s", [LABEL_CONTROL_PLANE_ROLE]: "" };

/** The machine `a` of the control planes a, b and c holds the slot. */
async function startFixture(members: string, effect: ApplyEffect = "reboots") {
  const world = { etcd: fakeEtcd(members), applies: 0, reboots: 0, aheadMs: 0 };
  const talos: Partial<ConfigStatusPorts["talos"]> = {
    readComponents: () => Promise.resolve(fakeComponents(true)),
    etcdStatus: (target) => world.etcd.etcdStatus(target),
    etcdMembers: (target) => world.etcd.etcdMembers(target),
    readConfiguration: () => Promise.resolve(undefined),
    tryConfiguration: () => Promise.resolve(effect),
    reboot: () => Promise.resolve(void world.reboots++),
    applyConfiguration: () => {
      world.applies++;
      return Promise.resolve(effect);
    },
  };
  const clock = { ...systemClock, nowMs: () => systemClock.nowMs() + world.aheadMs };
  const ports = { talos, kubernetes: HEALTHY_KUBERNETES, clock } as ConfigStatusPorts;
  const harness = startHarness(
    clusterMachineConfigStatusController(ports),
    ...disruptionControllers(ports),
  );
  await harness.create(Cluster, "c", {});
  await harness.create(ClusterBootstrapStatus, "c", { bootstrapped: true });
  await harness.create(MachineSetSlots, "s", {});
  for (const id of "abc") {
    await createRunningMachine(harness, id);
    await harness.create(ClusterMachine, id, {}, { labels: LABELS });
  }
  await harness.update(TalosMachineStatus, "a/machine", { stage: Stage.MACHINE_STAGE_MAINTENANCE });
  await harness.create(ClusterMachineConfig, "a", { data: configOf("first") });
  await untilApplied(harness, "first");
  const running = { stage: Stage.MACHINE_STAGE_RUNNING, status: { ready: true } };
  await harness.update(TalosMachineStatus, "a/machine", running);
  world.applies = 0;
  await harness.update(ClusterMachineConfig, "a", { data: configOf("second") });
  await untilWaits(harness, "WaitingForRolloutSlot");
  const slots = [{ machine: "a", number: 1n, wasWell: true }];
  return { world, harness, assignSlot: () => harness.update(MachineSetSlots, "s", { slots }) };
}

function configOf(name: string): Uint8Array {
  return new TextEncoder().encode(`version: v1alpha1\ncluster: {clusterName: ${name}}\n`);
}

async function untilApplied(harness: Harness, name: string): Promise<void> {
  await harness.eventually(
    ClusterMachineConfigStatus,
    "a",
    ({ spec }) => strictEqual(spec.redactedCurrentMachineConfig.includes(name), true),
  );
}

async function untilWaits(harness: Harness, expected: string): Promise<void> {
  await harness.eventuallyWaits(CONTROLLER, "a", ({ code }) => strictEqual(code, expected));
}

Deno.test("a slot holder is not rebooted while another etcd member is down", async () => {
  const { world, harness, assignSlot } = await startFixture("a b c!");
  await using _ = harness;
  await assignSlot();
  await untilWaits(harness, "EtcdQuorumAtRisk");
  strictEqual(world.applies, 0);
  world.etcd = fakeEtcd("a b c");
  await untilApplied(harness, "second");
});

Deno.test("a slot holder whose etcd stays down gets its fix although another member is down", async () => {
  const { world, harness, assignSlot } = await startFixture("a? b? c!");
  await using _ = harness;
  await assignSlot();
  await untilWaits(harness, "EtcdQuorumAtRisk");
  world.aheadMs = ETCD_DOWN_MS;
  await untilApplied(harness, "second");
});

Deno.test("after a state restore a slot holder waits until it is read and resumed", async () => {
  const { world, harness, assignSlot } = await startFixture("a b c");
  await using _ = harness;
  await harness.create(ClusterMaintenance, "c", { pause: { isAutomatic: true } });
  await harness.create(RestoreCheck, "c", { pending: ["a", "b"] });
  await assignSlot();
  await untilWaits(harness, "WaitingForRestoreCheck");
  await harness.update(RestoreCheck, "c", { pending: ["b"] });
  await untilWaits(harness, "ClusterPaused");
  await harness.update(MachineSetSlots, "s", { slots: [{ machine: "a", number: 2n }] });
  await harness.settled();
  strictEqual(world.applies, 0);
  await harness.update(ClusterMaintenance, "c", {});
  await harness.update(MachineSetSlots, "s", { slots: [{ machine: "a", number: 3n }] });
  await untilApplied(harness, "second");
});

Deno.test("a pause holds a slot holder's change that needs no reboot", async () => {
  const { world, harness, assignSlot } = await startFixture("a b c", "atOnce");
  await using _ = harness;
  await harness.create(ClusterMaintenance, "c", { pause: {} });
  await assignSlot();
  await harness.settled();
  strictEqual(world.applies, 0);
  await harness.update(ClusterMaintenance, "c", { pause: { except: ["a"] } });
  await harness.update(MachineSetSlots, "s", { slots: [{ machine: "a", number: 2n }] });
  await untilApplied(harness, "second");
});

Deno.test("a requested reboot of a control plane waits while another etcd member is down", async () => {
  const { world, harness } = await startFixture("a b c!");
  await using _ = harness;
  const request = { purpose: DisruptionPurpose.REBOOT, ticket: "t" };
  await harness.create(DisruptionRequest, "b", request, { labels: LABELS });
  await harness.eventually(
    MachineDisruption,
    "b",
    ({ spec }) => strictEqual(spec.reasonCode, "WaitingForRolloutSlot"),
  );
  await harness.update(MachineSetSlots, "s", { reboots: ["b"] });
  await harness.eventually(
    MachineDisruption,
    "b",
    ({ spec }) => strictEqual(spec.reasonCode, "EtcdQuorumAtRisk"),
  );
  strictEqual(world.reboots, 0);
  world.etcd = fakeEtcd("a b c");
  await harness.eventually(
    MachineDisruption,
    "b",
    ({ spec }) => strictEqual(spec.reboot?.sent !== undefined, true),
  );
  strictEqual(world.reboots, 1);
});
