// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides when a machine has completed a configuration change: when it passes the health gate.
 *
 * Until then it keeps its rollout slot, also through further changes. So a fix reaches it at once, and
 * the configuration that broke it reaches no other machine.
 *
 * @module
 */

import { countedMs, listenedMs, type Moment } from "../../../lib/base/listening.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { type Instant, instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import type { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { isBooted } from "../../safety/evidence/checks.ts";
import { HEALTH_POLL_MS } from "./gate.ts";
import type { Verdict } from "./stabilization.ts";
import { isLocked, type SlotState } from "../../safety/guards/slot_state.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import { describeLastChange } from "../../config/last_change.ts";
import { ANNOUNCED_REBOOT_MS, FAILED_MS, LOST_MS, SKIPPED_MS } from "../../safety/timers.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { type MachineObservationSpec } from "../../../proto/gen/batuta/observation_pb.ts";

type Status = Resource<typeof ClusterMachineConfigStatus>;

/** What the completion of a change depends on. */
export interface ReturnFacts extends Moment {
  /** The WireGuard key that identifies the current boot. */
  readonly boot: string;
  readonly live: LiveStatus | undefined;
  readonly slotState: SlotState;
  /** The result of the health gate; absent if the gate was not run. */
  readonly verdict?: Verdict | undefined;
  /** Has the time from which the timeouts count. */
  readonly observation?: MachineObservationSpec | undefined;
  /** What the machine's last failure was. It changes the reason, and never releases the slot. */
  readonly failure?: Resource<typeof HealthGateFailure> | undefined;
  /** The machine is not ready, and its Talos upgrade or rollback waits for a rollout slot. */
  readonly awaitsUpgrade?: boolean;
  /** Since when this server has not reached the machine; only read while it is unreachable. */
  readonly silentSinceMs?: number;
}

/** The status fields that track a change until it is complete. */
interface Return {
  readonly changes:
    & Pick<
      Status["spec"],
      "gate" | "slotRequest" | "returnedSlot" | "preRebootBootId"
    >
    & { readonly disruptionTicket?: string };
  readonly waiting?: Reason;
  readonly retryAfterMs?: number;
}

/** The interval at which the timeouts are checked, in ms. */
const SLOW_POLL_MS = 10_000;

/** Whether Talos reports the machine as running and ready. This alone does not prove health. */
export function isTalosReady(live: LiveStatus | undefined): boolean {
  return live?.stage === Stage.MACHINE_STAGE_RUNNING && live.status?.ready === true;
}

/** Whether the health gate waits for a machine that is out of service, and is off or booting. */
export function isGateSuspended(
  { live, slotState }: Pick<ReturnFacts, "live" | "slotState">,
): boolean {
  return slotState.isExemptFromChecks === true && live?.stage !== Stage.MACHINE_STAGE_RUNNING;
}

/** Whether a machine that the rollout skipped is ready again. Its old slot is no longer valid. */
export function wasSkippedByRollout(
  gate: GateState | undefined,
  { live, slotState }: ReturnFacts,
): boolean {
  return (gate === GateState.SKIPPED || gate === GateState.LOST) && !isLocked(slotState) &&
    isTalosReady(live);
}

/** Identifies a step of a change. Each step has its own timeouts, which no other write restarts. */
export function stepOfChange({ spec }: Status): string {
  return [
    spec.clusterMachineConfigSha256,
    spec.applyingSha256,
    instantMs(spec.lastChange?.time),
    spec.returnedSlot,
    spec.gate,
  ].join(" ");
}

/** When the step began. Until the observer has stored that, the last write of the status began it. */
export function stepStartOf(
  status: Status,
  { observation }: Pick<ReturnFacts, "observation">,
): Instant | undefined {
  const step = stepOfChange(status);
  return observation?.verdicts.find((each) => each.step === step)?.since ?? status.metadata.updated;
}

function msSinceChange(status: Status, facts: Pick<ReturnFacts, "observation" | "nowMs">): number {
  const start = stepStartOf(status, facts);
  return start === undefined ? 0 : facts.nowMs - instantMs(start);
}

/** Whether a changed machine has used up its time to pass the health gate. */
export function isGateOverdue(
  status: Status,
  { live, ...facts }: Pick<ReturnFacts, "live" | "observation" | keyof Moment>,
): boolean {
  const { gate, preRebootBootId } = status.spec;
  const limitMs = live !== undefined && preRebootBootId === "" ? FAILED_MS : LOST_MS;
  const sinceMs = facts.nowMs - msSinceChange(status, facts);
  const hasFailed = facts.observation?.failure !== undefined;
  return gate === GateState.LOST || countedMs(facts, sinceMs, hasFailed) > limitMs;
}

/** Whether a change's reboot is still to come. Some machines keep their WireGuard key across one. */
export function awaitsReboot(
  status: Status,
  { live, boot, ...facts }: Pick<ReturnFacts, "live" | "observation" | "boot" | "nowMs">,
): boolean {
  const { preRebootBootId, isRebootUnsent } = status.spec;
  const isBack = isBooted(live) && msSinceChange(status, facts) > ANNOUNCED_REBOOT_MS;
  return preRebootBootId === boot && (isRebootUnsent || !isBack);
}

/** Returns the slot once the machine has passed the health gate, or has nothing to apply. */
export function planReturn(status: Status, facts: ReturnFacts): Return {
  const { preRebootBootId, gate, returnedSlot } = status.spec;
  const { live, verdict, slotState: { slot } } = facts;
  // Each plan that still wants a slot requests it again.
  const changes = { slotRequest: SlotRequest.NONE, gate: GateState.NONE, preRebootBootId: "" };
  const atRest = { changes: { ...changes, returnedSlot: slot?.number ?? returnedSlot } };
  if (gate === GateState.NONE || wasSkippedByRollout(gate, facts)) return atRest;
  const elapsedMs = msSinceChange(status, facts);
  const isRebooting = !status.spec.isRebootUnsent && awaitsReboot(status, facts);
  const isPassed = live !== undefined && !isRebooting && verdict?.isPassed === true;
  if (isPassed && verdict.awaited === undefined) return atRest;
  const isOverdue = isGateOverdue(status, facts);
  // The Talos version may be the cause, so release the slot for the upgrade. The machine stays in
  // the list of changed machines, which are rechecked.
  if (isOverdue && live !== undefined && facts.awaitsUpgrade) return atRest;
  const open = {
    ...changes,
    returnedSlot,
    preRebootBootId,
    gate: absenceOf(gate, elapsedMs, facts),
  };
  if (isPassed && verdict.awaited !== undefined) {
    // The drain itself may fail the health check, so the node goes back into service first.
    return {
      changes: status.spec.applyingSha256 ? open : { ...open, disruptionTicket: "" },
      waiting: RolloutReason.HealthGatePending(describeLastChange(status), verdict.awaited),
      retryAfterMs: HEALTH_POLL_MS,
    };
  }
  const finding = live === undefined
    ? "the Talos API is unreachable"
    : isRebooting
    ? "the machine is rebooting"
    : verdict?.reason ?? "the machine has not been checked yet";
  // The observer's verdict triggers a reconcile, but the final check of a waiting call does not.
  const awaitsCall = status.spec.applyingSha256 !== "" && live !== undefined && !isOverdue;
  return {
    changes: open,
    waiting: reasonOf(status, finding + describeUndrained(status), isOverdue, facts),
    retryAfterMs: awaitsCall ? HEALTH_POLL_MS : SLOW_POLL_MS,
  };
}

function describeUndrained({ spec: { undrainedReason } }: Status): string {
  return undrainedReason && `; the node was not drained (${undrainedReason})`;
}

function reasonOf(status: Status, finding: string, isOverdue: boolean, facts: ReturnFacts): Reason {
  const { HealthGateFailed, HealthGatePending } = RolloutReason;
  const failure = facts.failure?.spec;
  if (failure?.configSha256 !== status.spec.clusterMachineConfigSha256) {
    if (isGateSuspended(facts)) {
      return MachineReason.MachineOutOfService("its health gate continues when it runs again");
    }
    return (isOverdue ? HealthGateFailed : HealthGatePending)(describeLastChange(status), finding);
  }
  const sinceMs = instantMs(failure.since);
  const change = describeLastChange(status, sinceMs);
  const note = failure.isUncertain
    ? "; other machines have changed too, so nothing is rolled back"
    : "";
  return failure.evidence === Evidence.TIMEOUT || failure.evidence === Evidence.OUTCOME
    ? { ...HealthGateFailed(change, finding + note), sinceMs }
    : { ...HealthGateFailed(change, failure.detail + note, failure.summary), sinceMs };
}

/** How the rollout treats a machine that has not passed. */
function absenceOf(before: GateState, elapsedMs: number, facts: ReturnFacts): GateState {
  const { live, slotState, silentSinceMs = 0 } = facts;
  if (live !== undefined && slotState.machineLock === undefined) return GateState.PENDING;
  // Writing the value restarts the elapsed time, so a value that is set stays set.
  const isSet = before !== GateState.PENDING;
  if (isLocked(slotState) && (isSet || elapsedMs > SKIPPED_MS)) return GateState.SKIPPED;
  // The time to pass starts again when a lost machine boots.
  if (isGateSuspended(facts) && elapsedMs > FAILED_MS) return GateState.LOST;
  return isSet || Math.min(elapsedMs, listenedMs(facts, silentSinceMs)) > LOST_MS
    ? GateState.LOST
    : GateState.PENDING;
}
