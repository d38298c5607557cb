// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, ok, strictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { fakeResource, type SpecInit } from "../../../lib/cosi/testing.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { fakeTarget } from "../../safety/etcd/testing.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { planApply } from "./apply_plan.ts";
import type { ApplyFacts } from "./apply_steps.ts";
import { withdrawInPlaceDrain } from "./in_place_drain.ts";
import { NodeDrain_State as State, NodeDrainSchema } from "../../../proto/gen/batuta/drain_pb.ts";

type Status = SpecInit<typeof ClusterMachineConfigStatus>;

const MACHINE = fakeResource(ClusterMachine, "m", {});
const SYSCTL = "sysctls: {vm.swappiness: '1'}";
const ASKED = { disruptionTicket: "canary/1" };
const SLOT_STATE = {
  slot: create(MachineSlotSchema, { machine: "m" }),
  others: [],
  joinsEtcd: false,
  clusterLock: undefined,
  machineLock: undefined,
};
const LOCKED = { slotState: { ...SLOT_STATE, clusterLock: RolloutReason.ClusterLocked() } };
const FAILED = { failure: fakeResource(HealthGateFailure, "m", {}) };

function configOf(fields: string): string {
  return `{version: v1alpha1, machine: {${fields}}, cluster: {controlPlane: {endpoint: e}}}`;
}

function disruptionOf(fields: SpecInit<typeof MachineDisruption>): Partial<ApplyFacts> {
  const spec = { purpose: Purpose.REBOOT, ...fields };
  return { disruption: fakeResource(MachineDisruption, "m", spec as typeof fields).spec };
}

function decided(state: State, reason = "", request = "canary/1"): Partial<ApplyFacts> {
  return {
    replicas: create(NodeDrainSchema, { request, state, reason, reasonCode: "ReplicaNotReady" }),
  };
}

/** The plan of a canary whose dry run has found no reboot. */
function planOf(status: Status, others: Partial<ApplyFacts> = {}, fields = SYSCTL) {
  const data = new TextEncoder().encode(configOf(fields));
  const facts: ApplyFacts = {
    config: fakeResource(ClusterMachineConfig, "m", { data }),
    current: fakeResource(ClusterMachineConfigStatus, "m", {
      clusterMachineConfigSha256: "old",
      redactedCurrentMachineConfig: configOf(""),
      applyingSha256: createHash("sha256").update(data).digest("hex"),
      appliedInBoot: "1",
      gate: GateState.PENDING,
      ...status,
    } as Status),
    status: undefined,
    boot: "1",
    isConnected: true,
    stage: liveStatus(true).stage,
    removal: undefined,
    live: liveStatus(true),
    slotState: SLOT_STATE,
    nowMs: 0,
    target: fakeTarget("m"),
    inPlaceDrain: "canary",
    ...others,
  };
  const first = planApply(MACHINE, facts);
  const plan = withdrawInPlaceDrain(MACHINE, facts, first) ?? first;
  ok(plan.kind === "write");
  return plan;
}

const INVALID = { config: fakeResource(ClusterMachineConfig, "m", { generationError: "bad" }) };
const DRAINING = decided(State.WAITING);
const DRAINED = decided(State.ALLOWED);

/** The call, the kind of operation, and why the canary is not drained. */
const CASES: Readonly<Record<string, readonly [Status, Partial<ApplyFacts>, string]>> = {
  "asks for its drain": [{}, {}, "- canary "],
  "is changed at once if its cluster drains no canary": [
    {},
    { inPlaceDrain: undefined },
    "apply  ",
  ],
  "gets its fix at once": [{}, FAILED, "apply  "],
  "waits for its drain": [ASKED, DRAINING, "- canary "],
  "stays drained during its change": [ASKED, DRAINED, "apply canary "],
  "withdraws a skipped drain": [ASKED, decided(State.ALLOWED, "full"), "-  full"],
  "does not ask again": [{ undrainedReason: "full" }, {}, "apply  full"],
  "does not wait for another drain": [ASKED, disruptionOf({ step: Step.DRAIN }), "apply canary "],
  "keeps its request while a replica fails": [ASKED, decided(State.STOPPED, "web"), "- canary "],
  "ignores an earlier decision": [ASKED, decided(State.ALLOWED, "", "canary/0"), "- canary "],
  "is followed by machines that wait too": [{}, { inPlaceDrain: "inPlace" }, "- in-place "],
  "withdraws its drain under a lock": [ASKED, { ...DRAINED, ...LOCKED }, "-  "],
  "withdraws it if its configuration becomes invalid": [ASKED, { ...DRAINED, ...INVALID }, "-  "],
  "gets a full drain for a reboot": [{ ...ASKED, preRebootBootId: "1" }, DRAINED, "- config "],
};

for (const [name, [status, facts, expected]] of Object.entries(CASES)) {
  Deno.test(`a canary ${name}`, () => {
    const { action, spec: { disruptionTicket = "", undrainedReason = "" } } = planOf(status, facts);
    const operation = disruptionTicket.replace(/\/.*/, "");
    strictEqual(`${action?.kind ?? "-"} ${operation} ${undrainedReason}`, expected);
  });
}

Deno.test("an inert change and a revert get no drain", () => {
  for (const fields of ["nodeLabels: {rack: r1}", ""]) {
    strictEqual(planOf({}, {}, fields).action?.kind, "apply");
  }
});

Deno.test("the status of a changed canary says why it was not drained", () => {
  const { spec } = planOf({ undrainedReason: "full" });
  const { waiting } = planOf({ ...spec, applyingSha256: "" } as Status);
  match(waiting?.message ?? "", /the node was not drained \(full\)/);
});

Deno.test("a further change of the Node does not reuse a drain that has ended early", () => {
  const tickets = [false, true].map((isUncordonedEarly) =>
    planOf(
      { disruptionTicket: "node/1", applyingSha256: "" },
      disruptionOf({ step: Step.READY, tickets: ["node/1"], isUncordonedEarly }),
    ).spec.disruptionTicket
  );
  strictEqual(tickets.join(), "node/1,");
});
