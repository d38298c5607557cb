// SPDX-License-Identifier: AGPL-3.0-or-later

/** Derives the HealthGateFailure of a configuration change from the machine's observation. @module */

import {
  type MachineObservationSpec,
  MachineObservationSpec_Operation as Operation,
  MachineObservationSpec_Phase as Phase,
} from "../../../proto/gen/batuta/observation_pb.ts";
import {
  type HealthGateFailureSpec,
  HealthGateFailureSpec_Evidence as Evidence,
} from "../../../proto/gen/batuta/incident_pb.ts";
import { isInGate } from "./changes.ts";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { type AppliedPatches, changedPatches } from "../../../resources/config/config_rollback.ts";
import { failedChecksOf } from "./verdict.ts";
import type { SlotState } from "../../safety/guards/slot_state.ts";
import { isFailedPhase } from "./phases.ts";
import { type LiveStatus } from "../../shared/live_status.ts";
import { type Found } from "../../../lib/cosi/inputs.ts";
import { type Plan } from "../../../lib/cosi/plan.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";

/** The inputs of the plan. */
export interface GateFailureFacts {
  readonly status: Found<typeof ClusterMachineConfigStatus>;
  readonly current: Found<typeof HealthGateFailure>;
  readonly observation: MachineObservationSpec | undefined;
  readonly live: LiveStatus | undefined;
  readonly slotState?: Pick<SlotState, "slot">;
  readonly patches?: Found<typeof AppliedPatches>;
  readonly nowMs: number;
}

/** Reads the component's log. For a new failure, it also finds the suspect patches. */
export interface Diagnosis extends Pick<HealthGateFailureSpec, "component" | "evidence"> {
  readonly needsSuspects: boolean;
}

/** A log that could not be read is read again after this time, in ms. */
const LOG_RETRY_MS = 3_000;

/** Plans the HealthGateFailure of a machine. */
export function planFailure(facts: GateFailureFacts): Plan<typeof HealthGateFailure, Diagnosis> {
  const { status, current, observation } = facts;
  if (!isInGate(status)) {
    return { kind: "destroy", reason: "the machine is not in the health gate" };
  }
  const { clusterMachineConfigSha256: sha256, applyingSha256, lastChange } = status.spec;
  const before = current?.spec ?? create(HealthGateFailure.schema);
  const write = { kind: "write", labels: status.metadata.labels } as const;
  const isCurrent = applyingSha256 === "" && observation?.operation === Operation.CONFIG &&
    observation.change === sha256 && observation.phase === Phase.FAILED;
  const failure = isCurrent ? observation.failure : undefined;
  if (failure === undefined) {
    if (current === undefined) return { kind: "destroy", reason: "the machine has not failed" };
    if (applyingSha256 !== "" && observation && runsAgain(before, observation)) {
      return { kind: "destroy", reason: "the machine has recovered before its next change" };
    }
    // The start time and the suspects are kept, in case the machine fails again.
    return { ...write, spec: { ...before, configSha256: "" } };
  }
  const { evidence, component, summary, detail, isIntermittent, isOfCluster, isUncertain } =
    failure;
  const now = timestampFromMs(facts.nowMs);
  const predatesPatches = beganInEarlierChange(failure, facts) || beganBeforeChange(failure, facts);
  const isNew = before.configSha256 !== sha256 || before.predatesPatches !== predatesPatches;
  const isSame = !isNew && before.evidence === evidence && before.component === component;
  const spec = {
    ...before,
    ...{ evidence, component, summary, detail, isIntermittent, isOfCluster, predatesPatches },
    isUncertain,
    ...predatesPatches && { patches: [] },
    configSha256: sha256,
    since: before.since ?? lastChange?.time ?? now,
    ...!isSame && { detected: now, log: [], errorLine: "" },
  };
  const lacksLog = component !== "" && spec.log.length === 0;
  const isDue = isNew || (lacksLog && facts.live !== undefined);
  return {
    ...write,
    spec,
    ...isDue && { action: { component, evidence, needsSuspects: isNew && !predatesPatches } },
    ...lacksLog && { retryAfterMs: LOG_RETRY_MS },
  };
}

/** Whether the failure began with a configuration that changed no patch, such as an upgrade of Kubernetes. */
function beganInEarlierChange(
  { component, summary }: HealthGateFailureSpec,
  { current, patches, status }: GateFailureFacts,
): boolean {
  const before = current?.spec;
  if (before?.predatesPatches === false) return false;
  const { configSha256, passed, pending } = patches?.spec ?? {};
  const keepsPatches = configSha256 === status?.spec.clusterMachineConfigSha256 &&
    passed !== undefined && pending !== undefined && changedPatches(passed, pending).length === 0;
  return keepsPatches ||
    (component === "" ? before?.summary === summary : before?.component === component);
}

/** Whether the check already failed when the machine got its slot, or its first change in it. */
function beganBeforeChange(
  { evidence }: HealthGateFailureSpec,
  { observation, slotState, status }: GateFailureFacts,
): boolean {
  // A probe has its own baseline.
  if (evidence === Evidence.PROBE) return false;
  const { inherited = [], wasWell = false } = slotState?.slot ?? {};
  if (inherited.length === 0) return wasWell && status?.spec.wasDown === true;
  const [check] = observation?.fault
    ? observation.fault.split("/")
    : failedChecksOf(observation).map(({ check }) => check);
  return check !== undefined && inherited.includes(check);
}

/** The record of a stopped component waives the drain of the next change, so it must not outlive it. */
function runsAgain(
  { evidence }: HealthGateFailureSpec,
  { phase, failure, isStabilizing }: MachineObservationSpec,
): boolean {
  const isOfComponent = evidence === Evidence.TIMEOUT || evidence === Evidence.CRASH_LOOP;
  return isOfComponent && failure?.evidence !== Evidence.CRASH_LOOP &&
    (isStabilizing || !isFailedPhase(phase));
}
