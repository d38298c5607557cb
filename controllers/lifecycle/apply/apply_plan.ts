// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides when a cluster machine gets its configuration.
 *
 * A machine in maintenance mode gets its first configuration at once. A running machine needs a
 * rollout slot, and a dry run first determines whether the change reboots it. If so, it also waits
 * for the cluster's disruption budget and for its drain.
 *
 * A boot is identified by its WireGuard key. A machine that appears in maintenance mode in a later
 * boot was wiped outside this server. It is not configured again automatically, because its disk
 * may contain data.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { type Plan, wait, type Write } from "../../../lib/cosi/plan.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import {
  type ConfigTrial,
  ConfigTrialSchema,
  GateState,
  TrialStep,
} from "../../../proto/gen/batuta/controller_state_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { trialMsOf } from "../../../resources/maintenance/timings.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import {
  findDisruptionWait,
  isInPlaceChange,
  isNodeChange,
  nodeChangeIdOf,
} from "../../safety/guards/operation_ids.ts";
import { findChangeBlocker, mayRequestSlot } from "../../safety/guards/slot_state.ts";
import { findWaveChange } from "../../rollout/scheduling/wave_change.ts";
import { revertsWave } from "../../rollout/scheduling/waves.ts";
import { type ConfigAction, kept } from "../config_facts.ts";
import { isRefused } from "../../config/last_change.ts";
import { changesNetwork } from "../../../talos/config/effects/settings.ts";
import { planReturn, wasSkippedByRollout } from "../../rollout/gate/return_plan.ts";
import { isFailedPhase } from "../../rollout/observer/phases.ts";
import { planTrial, trialFailure } from "./trial_plan.ts";
import { prepareInPlace } from "./in_place_drain.ts";
import { expecting } from "./drift.ts";
import { lostConfig } from "./etcd_loss.ts";
import {
  appliedSpec,
  type ApplyFacts,
  applyPermanently,
  newChange,
  pause,
  type PendingApply,
  reportsDown,
} from "./apply_steps.ts";
import { LOST_MS } from "../../safety/timers.ts";
import { hashText } from "../../config/config_hash.ts";
import { isApplied } from "../../safety/config_risk/machine_facts.ts";

type Status = Resource<typeof ClusterMachineConfigStatus>;

/** Plans the next configuration step for a machine that is not being removed. */
export function planApply(
  machine: Resource<typeof ClusterMachine>,
  facts: ApplyFacts,
): Plan<typeof ClusterMachineConfigStatus, ConfigAction> {
  const { config, current, isConnected, target } = facts;
  if (config === undefined || config.spec.data.length === 0) {
    const error = config?.spec.generationError;
    return wait(
      error
        ? ConfigReason.InvalidConfig(error)
        : ClusterReason.WaitingForDependency("the machine's configuration"),
    );
  }
  const sha256 = hashText(config.spec.data);
  const { applyingSha256: applying = "", trial } = current?.spec ?? {};
  const { restoreHold } = facts.slotState;
  if (current !== undefined && trial !== undefined) {
    if (restoreHold !== undefined) return { ...kept(machine, current), waiting: restoreHold };
    const plan = trial.step === TrialStep.UNDONE ? afterFailedTrial : followTrial;
    return plan(machine, facts, { config, sha256, current, trial });
  }
  const lost = lostConfig(facts);
  if (applying === "" && current !== undefined && isApplied(config.spec.data, current)) {
    // A write could undo the correction of this status by the restore check.
    if (restoreHold?.code === RolloutReason.WaitingForRestoreCheck.code) return wait(restoreHold);
    // Only the machine's Talos version and the resource version of an equal configuration can
    // differ.
    const { changes, ...back } = planReturn(current, facts);
    const applied = appliedSpec(config, facts, current.spec.redactedCurrentMachineConfig);
    return { ...kept(machine, current, { ...applied, ...changes }), ...back, ...lost };
  }
  const talosVersion = facts.status?.spec.talosVersion;
  // An upgrade goes before a waiting change, whose effects and checks depend on the new version.
  if (current?.spec.talosVersion && talosVersion && talosVersion !== current.spec.talosVersion) {
    if (restoreHold?.code === RolloutReason.WaitingForRestoreCheck.code) return wait(restoreHold);
    return { ...kept(machine, current, { talosVersion }), retryAfterMs: 0 };
  }
  if (current !== undefined && isRefused(current, config)) {
    return pause(machine, facts, ConfigReason.InvalidConfig(current.spec.lastConfigError));
  }
  if (target === undefined || !isConnected) {
    return pause(machine, facts, MachineReason.MachineDisconnected());
  }
  if (facts.stage === undefined) {
    return pause(machine, facts, MachineReason.TalosAPIUnreachable());
  }
  if (lost.waiting !== undefined) return pause(machine, facts, lost.waiting);
  const isRunning = current !== undefined && facts.stage !== Stage.MACHINE_STAGE_MAINTENANCE &&
    (applying !== "" || current.spec.clusterMachineConfigSha256 !== "");
  if (facts.riskHold !== undefined) {
    return { retryAfterMs: 10_000, ...pause(machine, facts, facts.riskHold) };
  }
  return planWithSlot(machine, facts, { config, sha256, target, isRunning });
}

function planWithSlot(
  machine: Resource<typeof ClusterMachine>,
  facts: ApplyFacts,
  pending: PendingApply,
): Plan<typeof ClusterMachineConfigStatus, ConfigAction> {
  const { current } = facts;
  const { sha256, isRunning } = pending;
  const applying = current?.spec.applyingSha256 ?? "";
  if (wasSkippedByRollout(current?.spec.gate, facts)) {
    return pause(machine, facts, RolloutReason.WaitingForRolloutSlot(), true);
  }
  const { canaryWait, baselineWait } = isRunning && facts.admission || {};
  if (canaryWait !== undefined && mayRequestSlot(facts.slotState)) {
    return pause(machine, facts, canaryWait);
  }
  const blocker = isRunning
    ? findApplyBlocker(machine, facts) ?? findNextChangeBlocker(machine, facts)
    : facts.slotState.clusterLock;
  if (blocker !== undefined) return pause(machine, facts, blocker, isRunning);
  if (isRunning && applying !== sha256 && needsNewCanary(machine, facts)) {
    return pause(machine, facts, RolloutReason.WaitingForRolloutSlot());
  }
  if (baselineWait !== undefined) return wait(baselineWait);
  if (applying === sha256 && facts.refusal !== undefined) {
    // The slot is returned after a while, so that a failed machine can be fixed or removed.
    return pause(machine, facts, facts.refusal);
  }
  return planApplyCall(machine, facts, pending);
}

/** Why a running machine gets no change now. A slot outlasts a maintenance window, but not a pause. */
export function findApplyBlocker(
  { metadata: { id } }: Resource<typeof ClusterMachine>,
  { slotState, nowMs }: Pick<ApplyFacts, "slotState" | "nowMs">,
): Reason | undefined {
  return findChangeBlocker(slotState) ??
    findHold(slotState.holds ?? {}, "continue", { nowMs, machine: id, operation: "config" })
      ?.blocker;
}

/** The window admitted one change. Only a failed machine gets the next one, which may be its fix. */
function findNextChangeBlocker(
  { metadata: { id } }: Resource<typeof ClusterMachine>,
  { current, slotState, nowMs, observation, verdict, admission }: ApplyFacts,
): Reason | undefined {
  if (current?.spec.gate !== GateState.PENDING || current.spec.applyingSha256 !== "") return;
  if (isFailedPhase(observation?.phase) || verdict?.isOverdue || admission?.hasFailed) return;
  return findHold(slotState.holds ?? {}, "reuseSlot", { nowMs, machine: id, operation: "config" })
    ?.blocker;
}

/** Whether the slot was assigned for an earlier configuration, which a canary had passed. */
export function isSlotOutdated(
  { slotState, config }: Pick<ApplyFacts, "slotState" | "config">,
): boolean {
  const { configVersion = "" } = slotState.slot ?? {};
  return configVersion !== "" && configVersion !== String(config?.metadata.version);
}

/**
 * Many workers may hold an outdated slot, so they return it instead of taking the new configuration.
 * The exceptions are the only slot holder, a machine that may need the change as its fix, and the
 * revert of a wave. Of the control planes in a wave, only the first can take it as a fix.
 */
function needsNewCanary({ metadata }: Resource<typeof ClusterMachine>, facts: ApplyFacts): boolean {
  const { slotState: { slot, others, isOldest }, verdict, nowMs } = facts;
  const isLate = verdict?.isOverdue || nowMs - instantMs(slot?.since) >= LOST_MS;
  const mayTakeFix = isLate && (isOldest || !(LABEL_CONTROL_PLANE_ROLE in metadata.labels));
  return isSlotOutdated(facts) && others.length > 0 && !mayTakeFix &&
    !(slot?.wave && revertsWave(findWaveChange(facts.config, facts.current), slot));
}

/**
 * Whether the change turns out to take the machine down, although its slot is one of a wave. The
 * machine returns that slot, and waits for one of its own.
 */
export function outgrowsWave(
  { slotState, current, nodeChange }: Pick<ApplyFacts, "slotState" | "current" | "nodeChange">,
): boolean {
  if (current === undefined || (slotState.slot?.wave?.size ?? 1) === 1) return false;
  const { preRebootBootId, isRebootUnsent, disruptionTicket } = current.spec;
  return isRebootUnsent && disruptionTicket === "" &&
    (preRebootBootId !== "" || nodeChange !== undefined);
}

/** A machine that fails the health gate cannot return its slot, and the change may be its fix. */
function mayNeedFix({ slotState, verdict, isBroken }: ApplyFacts): boolean {
  return verdict?.isOverdue === true && (isBroken === true || slotState.isOldest === true);
}

function planApplyCall(
  machine: Resource<typeof ClusterMachine>,
  facts: ApplyFacts,
  pending: PendingApply,
): Plan<typeof ClusterMachineConfigStatus, ConfigAction> {
  const { config, sha256, target, isRunning } = pending;
  const { current, boot } = facts;
  const applying = current?.spec.applyingSha256;
  const change = newChange(facts, pending);
  if (
    applying !== sha256 || current?.spec.appliedInBoot !== boot ||
    change.gate === GateState.PENDING && current.spec.gate === GateState.NONE
  ) {
    // The reply may be lost, so the hash of the configuration is stored before the call.
    return {
      kind: "write",
      labels: machine.metadata.labels,
      spec: {
        ...current?.spec ?? create(ClusterMachineConfigStatus.schema),
        ...change,
        ...beforeDryRun(facts, isRunning),
        applyingSha256: sha256,
        // The reply to the configuration that this one replaces may have been lost.
        expectedSha256s: expecting(current?.spec, applying === sha256 ? undefined : applying),
      },
      retryAfterMs: 0,
      ...(isRunning ? { action: { kind: "try", target, config: config.spec.data } } : {}),
    };
  }
  if (outgrowsWave(facts) && !mayNeedFix(facts)) {
    return pause(machine, facts, RolloutReason.WaitingForRolloutSlot());
  }
  const preRebootBootId = current.spec.preRebootBootId === boot ? boot : "";
  const preparation = isRunning &&
    (preRebootBootId !== "" || facts.nodeChange !== undefined
      ? prepareReboot(machine, current, facts)
      : prepareInPlace(machine, current, pending, facts));
  if (preparation) return preparation;
  const spec = { ...appliedSpec(config, facts), preRebootBootId };
  const lengthMs = trialMsOf(facts.maintenance?.spec);
  if (
    isRunning && lengthMs > 0 &&
    current.spec.clusterMachineConfigSha256 !== "" &&
    changesNetwork(current.spec.redactedCurrentMachineConfig, spec.redactedCurrentMachineConfig)
  ) {
    const trial = create(ConfigTrialSchema, {
      since: timestampFromMs(facts.nowMs),
      lengthMs,
      attempt: 1,
    });
    return { ...kept(machine, current, { trial }), retryAfterMs: 0 };
  }
  return applyPermanently(machine, facts, pending, spec);
}

/**
 * A reboot that a sent configuration needs is still needed after the next one. One that only waited
 * is forgotten, so that a revert ends the wait. A machine that is down already keeps its budget slot.
 */
function beforeDryRun({ current, boot, disruption }: ApplyFacts, isRunning: boolean) {
  const { preRebootBootId, isRebootUnsent, disruptionTicket = "" } = current?.spec ?? {};
  const isPending = preRebootBootId === boot && !isRebootUnsent;
  // No final check precedes a change of the Node, so none would notice the early uncordon.
  const isVoid = isNodeChange(disruptionTicket) && disruption?.isUncordonedEarly;
  return {
    preRebootBootId: isPending ? boot : "",
    isRebootUnsent: isRunning && !isPending,
    disruptionTicket: isVoid || findDisruptionWait(disruption, disruptionTicket)
      ? ""
      : disruptionTicket,
  };
}

/** The steps before a call that reboots the machine or stops its pods; absent once it may be made. */
function prepareReboot(
  machine: Resource<typeof ClusterMachine>,
  current: Status,
  { disruption, nodeChange, boot, live }: ApplyFacts,
): Write<typeof ClusterMachineConfigStatus, ConfigAction> | undefined {
  const { disruptionTicket, isRebootUnsent } = current.spec;
  const earlier = isInPlaceChange(disruptionTicket) ? "" : disruptionTicket;
  const operationId = nodeChange !== undefined && !isNodeChange(earlier)
    ? nodeChangeIdOf(current.metadata.version)
    : earlier || `config/${current.metadata.version}`;
  const waiting = findDisruptionWait(disruption, operationId);
  if (waiting) return { ...kept(machine, current, { disruptionTicket: operationId }), waiting };
  if (!isRebootUnsent || current.spec.preRebootBootId !== boot) return undefined;
  // The drain may have taken hours.
  const wasDown = current.spec.lastChange ? current.spec.wasDown : reportsDown(live);
  return { ...kept(machine, current, { isRebootUnsent: false, wasDown }), retryAfterMs: 0 };
}

/** The try-mode state and the desired configuration. */
interface Trying extends Pick<PendingApply, "config" | "sha256"> {
  readonly current: Status;
  readonly trial: ConfigTrial;
}

/** Completes try mode despite a lock or a pause, unless the confirmation would reboot the machine. */
function followTrial(
  machine: Resource<typeof ClusterMachine>,
  facts: ApplyFacts,
  { config, sha256, current, trial }: Trying,
): Plan<typeof ClusterMachineConfigStatus, ConfigAction> {
  const { target, nowMs, trialAnswer: answer = "none", listening } = facts;
  const dropped = { ...kept(machine, current, { trial: undefined }), retryAfterMs: 0 };
  if (isRefused(current, config) || facts.stage === Stage.MACHINE_STAGE_MAINTENANCE) return dropped;
  if (target === undefined) return pause(machine, facts, MachineReason.MachineDisconnected());
  const { ClusterPaused, AllClustersPaused, RolloutPaused, ClusterLocked, MachineLocked } =
    RolloutReason;
  const isHeld = [ClusterPaused, AllClustersPaused, RolloutPaused, ClusterLocked, MachineLocked]
    .some(({ code }) => code === facts.check?.refusal?.code);
  const isOutdated = isHeld || current.spec.applyingSha256 !== sha256;
  const next = planTrial(trial, { answer, isOutdated, nowMs, listening });
  const version = String(config.metadata.version);
  switch (next.kind) {
    case "drop":
      return dropped;
    case "overdue": {
      const waiting = ConfigReason.ConfigRollbackOverdue();
      // A session may still look alive, and would count as the machine's return.
      return pause(machine, { ...facts, live: undefined }, waiting);
    }
    case "confirm": {
      const pending = { config, sha256, target, isRunning: true };
      const preRebootBootId = current.spec.preRebootBootId && facts.boot;
      return applyPermanently(machine, facts, pending, {
        ...appliedSpec(config, facts),
        preRebootBootId,
      });
    }
    case "fail": {
      const failure = {
        lastConfigError: trialFailure(trial),
        preRebootBootId: "",
        clusterMachineConfigVersion: version,
        trial: { ...trial, step: TrialStep.UNDONE },
      };
      return { ...kept(machine, current, failure), retryAfterMs: 0 };
    }
    default: {
      const { waiting } = next;
      const plan = {
        ...kept(machine, current, { trial: next.trial }),
        waiting,
        retryAfterMs: 1_000,
      };
      if (next.kind === "wait") return plan;
      const action = { target, config: config.spec.data, version, trialMs: trial.lengthMs };
      return {
        ...plan,
        action: { kind: "trial", ...action, isNetworkAlone: current.spec.preRebootBootId !== "" },
      };
    }
  }
}

/** After a try-mode rollback the machine keeps its rollout slot, which stops the rollout. */
function afterFailedTrial(
  machine: Resource<typeof ClusterMachine>,
  facts: ApplyFacts,
  { config, current, trial }: Trying,
): Plan<typeof ClusterMachineConfigStatus, ConfigAction> {
  const { slot, machineLock } = facts.slotState;
  const isSame = isRefused(current, config) &&
    trial.lengthMs === trialMsOf(facts.maintenance?.spec);
  if (isSame && machineLock === undefined) {
    return {
      ...kept(machine, current),
      waiting: ConfigReason.InvalidConfig(current.spec.lastConfigError),
    };
  }
  return {
    ...kept(machine, current, {
      lastConfigError: "",
      clusterMachineConfigVersion: "",
      applyingSha256: "",
      trial: undefined,
      gate: GateState.NONE,
      returnedSlot: slot?.number ?? current.spec.returnedSlot,
    }),
    retryAfterMs: 0,
  };
}
