// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import {
  DisruptionPurpose as Purpose,
  DrainWait,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { BLOCKED, planFor } from "./testing_procedure.ts";
import { createWorld } from "./testing_world.ts";
import { machineSetSlotsController } from "../scheduler.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { fakeEtcd } from "../../safety/etcd/testing.ts";
import {
  createRunningMachine,
  HEALTHY_KUBERNETES,
  HEALTHY_TALOS,
} from "../../safety/evidence/testing.ts";
import { BUDGET_INPUTS, gatherBudgetFacts } from "../scheduling/budget_facts.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { assignBudgetSlots } from "../scheduling/budget_plan.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { readInputs } from "../../../lib/cosi/inputs.ts";

const LABEL = "nodeLabels: {a: b}";
const UDEV = "udev: {rules: [a]}";
const WAITING = {
  slotRequest: SlotRequest.HEALTHY,
  redactedCurrentMachineConfig: "version: v1alpha1\nmachine: {}\n",
};

function configWith(field: string) {
  return { data: new TextEncoder().encode(`version: v1alpha1\nmachine: {${field}}\n`) };
}

Deno.test("only a blocked drain yields, and only to a change that needs no reboot", async () => {
  const cases = [
    [DrainWait.BLOCKED, LABEL, [true]],
    [DrainWait.BLOCKED, UDEV, []],
    [DrainWait.TIMED_OUT, LABEL, [true]],
    [DrainWait.NONE, LABEL, []],
    [DrainWait.TRANSIENT, LABEL, []],
    // The record still repeats a pause that has ended.
    [DrainWait.HELD, LABEL, []],
  ] as const;
  for (const [drainWait, field, expected] of cases) {
    const { put, drain, ports, reader } = createWorld();
    drain("w");
    put(MachineDisruption, "w", {
      purpose: Purpose.CONFIG,
      step: Step.DRAIN,
      drainWait,
      reasonCode: "DrainBlockedByPDB",
    });
    put(ClusterMachineConfigStatus, "x", WAITING);
    put(ClusterMachineConfig, "x", configWith(field));
    const cluster = put(Cluster, "c", {});
    const inputs = await readInputs(BUDGET_INPUTS, cluster, reader);
    const facts = await gatherBudgetFacts(
      ports,
      cluster,
      inputs,
      reader,
      new AbortController().signal,
    );
    deepStrictEqual(
      assignBudgetSlots(facts).spec.waits.map(({ mustYield }) => mustYield),
      expected,
    );
  }
});

Deno.test("a drain that is asked to yield keeps evicting, so it sees its blocker end", () => {
  const blocked = { ...BLOCKED, blockerCode: "DrainBlockedByPDB" };
  const cases = [
    [true, "drain", DrainWait.BLOCKED],
    [false, undefined, DrainWait.HELD],
  ] as const;
  for (const [isDrainBlocker, call, drainWait] of cases) {
    const waits = [{
      machine: "m",
      reasonCode: "DrainBlockedByPDB",
      isDrainBlocker,
      mustYield: true,
    }];
    const plan = planFor(blocked, { budget: create(ClusterDisruptions.schema, { waits }) });
    deepStrictEqual(
      plan.kind === "write" && [plan.action?.call, plan.spec.mustYield, plan.spec.drainWait],
      [call, true, drainWait],
    );
  }
});

Deno.test("a blocked drain yields to the fix of a machine that was never ready", async () => {
  const { put, drain, ports, reader } = createWorld();
  drain("w");
  const blocked = { drainWait: DrainWait.BLOCKED };
  put(MachineDisruption, "w", { purpose: Purpose.CONFIG, step: Step.DRAIN, ...blocked });
  put(ClusterMachineStatus, "x", { ready: false });
  put(ClusterMachineConfigStatus, "x", { ...WAITING, slotRequest: SlotRequest.UNHEALTHY });
  put(ClusterMachineConfig, "x", configWith(UDEV));
  const cluster = put(Cluster, "c", {});
  const inputs = await readInputs(BUDGET_INPUTS, cluster, reader);
  const { signal } = new AbortController();
  const facts = await gatherBudgetFacts(ports, cluster, inputs, reader, signal);
  const { waits } = assignBudgetSlots(facts).spec;
  deepStrictEqual(waits.map((wait) => [wait.mustYield, wait.isDrainBlocker]), [[true, true]]);
});

Deno.test("the slot that a drain has yielded goes to the change that needs no reboot", async () => {
  const talos = { ...HEALTHY_TALOS, ...fakeEtcd("a") };
  await using harness = startHarness(
    machineSetSlotsController({ talos, kubernetes: HEALTHY_KUBERNETES, clock: systemClock }),
  );
  const labels = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s" };
  for (const id of "abc") {
    const yielded = id === "a" && { applyingSha256: "a", preRebootBootId: "boot-1" };
    await createRunningMachine(harness, id);
    await harness.create(ClusterMachine, id, {}, { labels });
    await harness.create(ClusterMachineConfig, id, configWith(id === "b" ? UDEV : LABEL), {
      labels,
    });
    await harness.create(ClusterMachineConfigStatus, id, { ...WAITING, ...yielded }, { labels });
  }
  await harness.create(MachineSet, "s", {
    updateStrategyConfig: { rolling: { maxParallelism: 1 } },
  }, { labels });
  await harness.eventually(
    MachineSetSlots,
    "s",
    ({ spec }) => deepStrictEqual(spec.slots.map(({ machine }) => machine), ["c"]),
  );
});
