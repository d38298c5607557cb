// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a machine needs a Talos upgrade, and when the upgrade starts.
 *
 * The image is pulled before a rollout slot is requested, so an unreachable registry blocks no
 * slot. The machines that are next pull it ahead of their turn. A failed upgrade is not retried automatically, because another installation would overwrite
 * the boot entry that works.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import type { Reason } from "../../../lib/base/reason.ts";
import type { Write } from "../../../lib/cosi/plan.ts";
import { EngineReason } from "../../../lib/cosi/reasons.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  type MachineUpgradeSpec,
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as Step,
  MachineUpgradeSpecSchema,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import type { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { isTalosReady } from "../../rollout/gate/return_plan.ts";
import { storedRisk } from "../../safety/risk/pending_upgrades.ts";
import { READ_AGAIN_MS } from "../../safety/risk/schematic_texts.ts";
import {
  findChangeBlocker,
  mayRequestSlot,
  type SlotFields,
} from "../../safety/guards/slot_state.ts";
import { rememberImage } from "../../config/image/earlier_images.ts";
import { findExternalVersion, whyNewerThanDesired } from "./newer_than_desired.ts";
import { identify, isSameImage, mayBeRunning } from "../../config/image/system_image.ts";
import {
  type Changes,
  elapsedMs,
  isUp,
  REQUEUE_MS,
  type UpgradeAction,
  type UpgradeDecision,
  type UpgradeFacts,
} from "./upgrade_facts.ts";
import { upgradeReason } from "./upgrade_reason.ts";
import { advance } from "./upgrade_states.ts";
import {
  afterFallback,
  describeFallback,
  describeUnhealthy,
  needsCleanUp,
  planInProgress,
} from "./upgrade_steps.ts";
import { BROKEN_MS } from "../../safety/timers.ts";
import { INSTALL_PAUSE_POLL_MS } from "../install/install_pause.ts";
/** Plans the next step of a machine's upgrade. */
export function planMachineUpgrade(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
  facts: UpgradeFacts,
): Write<typeof MachineUpgrade, UpgradeAction> {
  const before = facts.current?.spec ?? firstRecord(facts);
  const move = facts.slotState.isLeaving
    ? enterPhase(UpgradeState.LOCKED, facts.slotState.machineLock)
    : before.step === Step.NONE
    ? whileIdle(before, facts)
    : planInProgress(before, facts);
  const record = changed(before, move.changes);
  if (
    before.step === Step.NONE && (record.standing !== before.standing || record.ill !== before.ill)
  ) {
    record.since = timestampFromMs(facts.nowMs);
  }
  const waiting = move.waiting ?? upgradeReason(record);
  const { $typeName: _, $unknown: __, ...spec } = record;
  return {
    kind: "write",
    labels,
    spec: { ...spec, ...slotFields(record, move, facts), earlierImages: rememberImage(record) },
    ...(waiting === undefined ? {} : { waiting }),
    ...(move.call === undefined ? {} : { action: { call: move.call, record } }),
    ...(move.retryAfterMs === undefined ? {} : { retryAfterMs: move.retryAfterMs }),
  };
}

function changed(record: MachineUpgradeSpec, changes: Changes): MachineUpgradeSpec {
  const { $typeName: _, $unknown: __, ...fields } = record;
  return create(MachineUpgradeSpecSchema, { ...fields, ...changes });
}

/** A machine that is configured already is not upgraded until a user changes its image. */
function firstRecord({ isConfigured, first, wanted }: UpgradeFacts): MachineUpgradeSpec {
  return create(
    MachineUpgradeSpecSchema,
    isConfigured ? { adopted: true, installed: first ?? wanted } : {},
  );
}

function slotFields(
  { step, ill, returnedSlot }: MachineUpgradeSpec,
  { wantsSlot, isSkipped }: UpgradeDecision,
  { slotState: { slot } }: UpgradeFacts,
): SlotFields {
  return {
    returnedSlot: step === Step.NONE && slot !== undefined ? slot.number : returnedSlot,
    slotRequest: !wantsSlot ? SlotRequest.NONE : ill ? SlotRequest.UNHEALTHY : SlotRequest.HEALTHY,
    gate: step === Step.NONE ? GateState.NONE : isSkipped ? GateState.SKIPPED : GateState.PENDING,
  };
}

function whileIdle(before: MachineUpgradeSpec, facts: UpgradeFacts): UpgradeDecision {
  const observed = observeImage(before, facts);
  // A machine that boots another image by itself has that image as its default.
  const hasChanged = !isSameImage(before.installed, changed(before, observed).installed);
  const learnt = {
    ...hasChanged && { needsReinstall: false },
    ...observed,
    externalVersion: observeExternalVersion(before, facts),
  };
  const record = changed(before, learnt);
  const move = record.installed === undefined
    ? planMaintenanceUpgrade(record, facts)
    : planIdleMachine(record, facts);
  const changes = {
    ...learnt,
    awaitsJoinCa: false,
    error: "",
    obstacle: "",
    reasonCode: "",
    reasonSubjects: [],
    ill: false,
    isPulling: false,
    isHeldByRisk: false,
    ...move.changes,
  };
  if (!needsCleanUp(record, facts) || move.call !== undefined || changes.step !== undefined) {
    return { ...move, changes };
  }
  return { ...move, changes, call: "cleanUp", retryAfterMs: move.retryAfterMs ?? REQUEUE_MS };
}

/** After a restore, a newer version may be this server's own. */
function observeExternalVersion(record: MachineUpgradeSpec, facts: UpgradeFacts): string {
  const { seen, wanted, slotState } = facts;
  const isComparable = isUp(facts) && slotState.restoreHold === undefined;
  return seen && isComparable ? findExternalVersion(record, seen, wanted) : record.externalVersion;
}

/** Updates the record from the machine's reported image and the desired image. */
function observeImage(record: MachineUpgradeSpec, facts: UpgradeFacts): Changes {
  const { wanted, seen, live, attempt } = facts;
  // A template sync removes the annotation, which is not a retry request.
  const isRetried = record.target !== undefined && attempt !== "" && attempt !== record.attempt;
  const isFresh = isRetried || !isSameImage(record.target, wanted);
  // Requesting another image in between must not make a failed upgrade count as finished.
  const isStillUnhealthy = !isRetried && isSameImage(record.installed, wanted) &&
    isSameImage(record.unhealthyImage, wanted);
  const aim = isFresh
    ? {
      target: wanted,
      attempt: attempt || record.attempt,
      failure: isStillUnhealthy ? describeUnhealthy(wanted) : "",
      obstacle: "",
      boot: "",
      hasPulledAhead: false,
      retryAt: undefined,
      log: [],
      ...isSameImage(record.target, wanted) ? {} : { imageRisks: [] },
    }
    : {};
  // The version of another tool may never finish its boot.
  const hasBooted = live?.stage === Stage.MACHINE_STAGE_RUNNING ||
    isRetried && record.externalVersion !== "" && isUp(facts);
  if (seen === undefined || !hasBooted || !facts.isConfigured) return aim;
  const installed = identify(seen, record.installed ?? facts.first, wanted);
  if (isSameImage(installed, wanted)) {
    const recovered = { failure: "", log: [], unhealthyImage: undefined };
    return { ...aim, installed, joinedVersion: "", ...(facts.health?.isPassed ? recovered : {}) };
  }
  if (record.installed === undefined && facts.hasOwnImage()) {
    return { ...aim, installed: facts.first ?? wanted, adopted: true };
  }
  if (record.installed === undefined) {
    return { ...aim, installed, joinedVersion: installed.version };
  }
  if (isRetried) return { ...aim, installed, adopted: false };
  // After a restore, the record may be older than the image, although no upgrade has failed.
  const isRestored = facts.slotState.restoreHold !== undefined;
  if (record.adopted || isRestored) return aim;
  if (!isSameImage(record.installed, wanted)) return { ...aim, installed };
  const failure = whyNewerThanDesired(installed, wanted);
  return failure === undefined
    ? { ...aim, installed, failure: describeFallback(installed, wanted), ...afterFallback(seen) }
    : { ...aim, installed, failure };
}

/** A machine in maintenance mode serves no workload, so it needs no rollout slot. */
function planMaintenanceUpgrade(record: MachineUpgradeSpec, facts: UpgradeFacts): UpgradeDecision {
  const { failure } = record;
  const isInMaintenance = facts.needsUpgradeFirst ||
    facts.live?.stage === Stage.MACHINE_STAGE_MAINTENANCE;
  if (!isInMaintenance || !facts.isDecided || failure !== "") {
    return enterPhase(UpgradeState.NEW, undefined);
  }
  const { image, hold } = facts.findRisks();
  const risks = { imageRisks: image.map(storedRisk) };
  const recheck = hold === undefined ? {} : { retryAfterMs: READ_AGAIN_MS };
  // The controllers that install Talos run the same check, and report its hold.
  if (!facts.needsUpgradeFirst) {
    return { ...enterPhase(UpgradeState.NEW, undefined, risks), ...recheck };
  }
  if (facts.installPause !== undefined) {
    const paused = enterPhase(UpgradeState.NEW, facts.installPause, risks);
    return { ...paused, retryAfterMs: INSTALL_PAUSE_POLL_MS };
  }
  const unfit = facts.whyUnfit();
  const blocker = facts.slotState.clusterLock ??
    (unfit ? UpgradeReason.UpgradeNotPossible(unfit) : hold) ??
    (facts.hasNodeToken
      ? undefined
      : ClusterReason.WaitingForDependency("the node token to be written to the machine"));
  return blocker === undefined
    ? advance(record, "maintenanceUpgradeDue", facts, { ...risks, boot: facts.boot })
    : { ...enterPhase(UpgradeState.NEW, blocker, risks), ...recheck };
}

const KEEPS_ADOPTED_IMAGE =
  "the machine runs a different image than its cluster specifies, and keeps it until " +
  'the next upgrade or "batuta ctl cluster upgrade CLUSTER --retry"';

function statusOf(reason: Reason | undefined): Changes {
  const { code = "", message = "", subjects = [] } = reason ?? {};
  return { status: message, reasonCode: code, reasonSubjects: [...subjects] };
}

function enterPhase(
  standing: UpgradeState,
  status: Reason | undefined,
  changes: Changes = {},
): UpgradeDecision {
  return { changes: { standing, ...statusOf(status), ...changes } };
}

function planIdleMachine(record: MachineUpgradeSpec, facts: UpgradeFacts): UpgradeDecision {
  const { wanted, slotState, schematicError } = facts;
  if (
    isSameImage(record.installed, wanted) && record.failure === "" &&
    schematicError === undefined && !record.needsReinstall
  ) {
    const isOther = record.adopted && facts.seen !== undefined && !mayBeRunning(facts.seen, wanted);
    return enterPhase(
      UpgradeState.CURRENT,
      isOther ? EngineReason.NotApplicable(KEEPS_ADOPTED_IMAGE) : undefined,
      { imageRisks: [] },
    );
  }
  if (slotState.machineLock !== undefined) {
    return enterPhase(UpgradeState.LOCKED, slotState.machineLock);
  }
  if (record.failure !== "") {
    // A machine that runs the target may still become healthy.
    const requeue = facts.health === undefined ? {} : { retryAfterMs: REQUEUE_MS };
    return { ...enterPhase(UpgradeState.FAILED, undefined), ...requeue };
  }
  if (!isUp(facts)) return planAbsence(facts);
  if (schematicError !== undefined) {
    return enterPhase(UpgradeState.UNFIT, undefined, { error: schematicError });
  }
  if (!facts.isDecided || facts.seen === undefined) {
    return enterPhase(
      UpgradeState.CHECKING,
      UpgradeReason.TalosUpgradeInProgress("checking the installer image"),
    );
  }
  // The costly checks run again only on admission.
  const isChecked = record.standing === UpgradeState.DUE && !facts.isAdmitted &&
    isSameImage(facts.current?.spec.target, wanted);
  const error = isChecked ? undefined : facts.whyUnfit();
  if (error !== undefined) return enterPhase(UpgradeState.UNFIT, undefined, { error });
  const { image, hold } = isChecked ? {} : facts.findRisks();
  const risks = image === undefined ? {} : { imageRisks: image.map(storedRisk) };
  if (hold !== undefined) {
    const held = enterPhase(UpgradeState.UNFIT, hold, {
      ...risks,
      error: hold.message,
      isHeldByRisk: true,
    });
    return { ...held, retryAfterMs: READ_AGAIN_MS };
  }
  const isUnready = !isTalosReady(facts.live);
  const move = planDueUpgrade(record, isUnready, facts);
  const changes = { standing: UpgradeState.DUE, ill: isUnready, ...risks, ...move.changes };
  return { ...move, changes };
}

/** No worker may be newer than a control plane, so the upgrade waits for each of those. */
function planAbsence({ downCause, slotState }: UpgradeFacts): UpgradeDecision {
  const { TalosUpgradeInProgress, UpgradeWaitsForMachine } = UpgradeReason;
  if (downCause === "ordered") {
    const reason = TalosUpgradeInProgress("the machine is rebooting; it is upgraded afterwards");
    return enterPhase(UpgradeState.AWAY, reason);
  }
  if (downCause === "outOfService" && !slotState.joinsEtcd) {
    const reason = MachineReason.MachineOutOfService("it is upgraded when it runs again");
    return enterPhase(UpgradeState.OUT_OF_SERVICE, reason);
  }
  const reason = UpgradeWaitsForMachine(
    "the machine is unreachable; it will be upgraded when it is back online",
  );
  // No input changes when the cause becomes known.
  const requeue = downCause === "unknown" && { retryAfterMs: REQUEUE_MS };
  return { ...enterPhase(UpgradeState.AWAY, reason), ...requeue };
}

function planDueUpgrade(
  record: MachineUpgradeSpec,
  isUnready: boolean,
  facts: UpgradeFacts,
): UpgradeDecision {
  const { slotState, boot, nowMs } = facts;
  if (!facts.isAdmitted || !isSameImage(facts.current?.spec.target, facts.wanted)) {
    const reason = UpgradeReason.WaitingForUpgradeOrder(
      "waiting for earlier machines of the cluster",
    );
    const changes = statusOf(reason);
    if (facts.isAdmitted) return { changes, retryAfterMs: 0 };
    return facts.isUpNext && !record.hasPulledAhead && mayRequestSlot(slotState) &&
        isSameImage(facts.current?.spec.target, facts.wanted)
      ? { changes: { ...changes, hasPulledAhead: true }, call: "pullAhead" }
      : { changes };
  }
  if (!mayRequestSlot(slotState)) return { changes: statusOf(findChangeBlocker(slotState)) };
  if (facts.awaitsConfig()) {
    const reason = UpgradeReason.WaitingForUpgradeOrder(
      `the machine gets its new configuration first, because the present one does not fit Talos ${facts.wanted.talos}`,
    );
    return { changes: statusOf(reason) };
  }
  // The upgrade may be the fix of an unready machine, on which a configuration would not pass.
  if (!isUnready && facts.awaitsJoinCa()) {
    const reason = UpgradeReason.WaitingForUpgradeOrder(
      "the machine gets its new configuration first, which puts the join CA into its kernel arguments",
    );
    return { changes: { ...statusOf(reason), awaitsJoinCa: true } };
  }
  // Another change may keep rebooting a machine that has failed with its image.
  const undoesFailure = record.unhealthyImage !== undefined &&
    isSameImage(record.installed, record.unhealthyImage);
  // A machine that has just booted is not unhealthy, and is drained once it is ready.
  if (isUnready && !undoesFailure && (!record.ill || elapsedMs(record, facts) < BROKEN_MS)) {
    return {
      changes: { status: "waiting up to a minute for the machine to become ready" },
      retryAfterMs: REQUEUE_MS,
    };
  }
  const yieldedMs = record.obstacle === "" ? instantMs(record.retryAt) - nowMs : 0;
  if (yieldedMs > 0) {
    const reason = UpgradeReason.WaitingForUpgradeOrder(
      "other changes of its machine set go first",
    );
    return { changes: statusOf(reason), retryAfterMs: yieldedMs };
  }
  if (record.boot !== boot) {
    const { obstacle, retryAt } = record;
    const error = record.obstacle && `${PULL_FAILED}: ${record.obstacle}`;
    const pulling = UpgradeReason.TalosUpgradeInProgress("the image is being pulled");
    const changes = { ...statusOf(pulling), obstacle, error, isPulling: true };
    // A pull can take minutes, so its status is stored first.
    const leftMs = obstacle === "" || retryAt === undefined ? 0 : timestampMs(retryAt) - nowMs;
    return leftMs > 0 || !record.isPulling
      ? { changes, retryAfterMs: Math.max(leftMs, 0) }
      : { changes, call: "pull", retryAfterMs: 0 };
  }
  const status = findChangeBlocker(slotState);
  if (status !== undefined) {
    return { changes: statusOf(status), wantsSlot: mayRequestSlot(slotState) };
  }
  return advance(record, "slotAssigned", facts, { standing: UpgradeState.UPGRADING });
}

const PULL_FAILED = "the image cannot be pulled (retrying)";
