// SPDX-License-Identifier: AGPL-3.0-or-later

/** Situations for tests of the procedure that takes a machine down. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
  RebootSlot,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { planDisruption } from "./procedure_plan.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { ProcedureFacts } from "./procedure_facts.ts";

/** The fields of the stored MachineDisruption. */
export type Fields = Exclude<
  MessageInitShape<typeof MachineDisruption.schema>,
  { $typeName: string }
>;

/** When the stored step began. */
export const ZERO = timestampFromMs(0);
/** After the drain timeout. */
export const LATE = { nowMs: 301_000 };
/** The drain mode of a cluster without strict drains. */
export const BASIC = { drainMode: "basic" } as const;
/** A drain in which an eviction was refused. */
export const BLOCKED = { step: Step.DRAIN, blocker: "a/b", hasListedPods: true };
/** A drain that has not reached the Kubernetes API. */
export const NO_API = { step: Step.INSPECT, blocker: "No answer" };
/** The machine is being removed. */
export const REMOVAL = {
  config: fakeResource(ClusterMachineConfigStatus, "m", { removal: { step: RemovalStep.DRAIN } }),
};
/** A user has requested a reboot, which has its rollout slot. */
export const REBOOT = {
  config: undefined,
  slots: fakeResource(MachineSetSlots, "s", { reboots: ["m"] }),
  request: fakeResource(DisruptionRequest, "m", {
    purpose: Purpose.REBOOT,
    ticket: "t",
    boot: "1",
  }),
};
/** The machine reports that it is not ready. */
export const UNREADY = { evidence: { live: liveStatus(false) } };
/** The machine is locked. */
export const LOCKED = { holds: { lock: RolloutReason.MachineLocked() } };
/** The boot of a requested reboot is stored. */
export const REBOOTING = { step: Step.READY, reboot: { ticket: "t", boot: "1" } };

/** A budget with one slot. */
export function budgetSlotOf(disruption: string, machine = "m") {
  return { budget: create(ClusterDisruptions.schema, { grants: [{ machine, disruption }] }) };
}

/** The plan for a healthy machine with a budget slot, whose patch reboots it. */
export function planFor(fields: Fields, facts: Partial<ProcedureFacts>) {
  const { metadata, spec } = fakeResource(ClusterMachine, "m", {});
  const phase = facts.config?.spec.removal ? "tearingDown" : "running";
  return planDisruption({ metadata: { ...metadata, phase }, spec }, {
    current: fakeResource(MachineDisruption, "m", {
      id: "d",
      since: ZERO,
      tickets: [facts.config?.spec.removal ? "removal" : "t"],
      ...facts.slots?.spec.reboots.length && { rebootSlot: RebootSlot.HELD },
      ...fields,
    }),
    cluster: fakeResource(Cluster, "c", {}),
    config: fakeResource(ClusterMachineConfigStatus, "m", {
      disruptionTicket: "t",
      applyingSha256: "a",
    }),
    setNode: undefined,
    upgrade: undefined,
    taints: undefined,
    slots: undefined,
    repairs: undefined,
    request: undefined,
    forced: undefined,
    holds: {},
    cordon: "kept",
    hasChecks: false,
    isConnected: true,
    boot: "1",
    settings: settingsOf(),
    drainMode: "strict",
    hasNode: true,
    evidence: { live: liveStatus(true) },
    nowMs: 1,
    ...budgetSlotOf("d"),
    ...facts,
  });
}

/** The next step, call and reason. */
export function decide(fields: Fields, facts: Partial<ProcedureFacts>): string {
  const plan = planFor(fields, facts);
  if (plan.kind !== "write") return plan.kind;
  const { step = 0, reasonCode, isDrained } = plan.spec;
  return `${Step[step]} ${plan.action?.call ?? "-"} ${reasonCode}${isDrained ? " (drained)" : ""}`;
}
