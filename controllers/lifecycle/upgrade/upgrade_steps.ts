// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides what a machine with a rollout slot does in each step of `upgrade_states.ts`.
 *
 * The drain comes before the installation, so an upgrade that is canceled during the drain leaves
 * the disk unchanged. Once the installation starts, the machine continues to its next boot.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { countedMs, listenedMs } from "../../../lib/base/listening.ts";
import {
  DrainWait,
  MachineDisruptionSpec_Step as DisruptionStep,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  type MachineUpgradeSpec,
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as Step,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { changesEtcd, etcdDowngradeFor } from "../../../resources/talos/compatibility.ts";
import {
  findDisruptionWait,
  findYield,
  isReleased,
  upgradeIdOf,
} from "../../safety/guards/operation_ids.ts";
import { isServing } from "../../safety/evidence/condition.ts";
import { isTalosReady } from "../../rollout/gate/return_plan.ts";
import { HEALTH_POLL_MS } from "../../rollout/gate/gate.ts";
import { isLocked } from "../../safety/guards/slot_state.ts";
import {
  identify,
  type Image,
  imageName,
  isSameImage,
  mayBeRunning,
  type ReportedImage,
} from "../../config/image/system_image.ts";
import {
  calling,
  type Changes,
  elapsedMs,
  imageToInstall,
  isUp,
  REQUEUE_MS,
  type UpgradeCall,
  type UpgradeDecision,
  type UpgradeFacts,
} from "./upgrade_facts.ts";
import { advance } from "./upgrade_states.ts";
import {
  BROKEN_MS,
  CALL_IGNORED_MS,
  LOST_MS,
  SKIPPED_MS,
  UPGRADE_IGNORED_MS,
  YIELDED_MS,
} from "../../safety/timers.ts";
import { FINAL_CHECK_POLL_MS } from "../../rollout/disruption/final_check.ts";

/** Timeout of an etcd downgrade. @limit Rollouts */
const ETCD_DOWNGRADE_TIMEOUT_MS = 2 * 60_000;

const RECOVERY_ADVICE =
  'roll back the upgrade, or retry it with "batuta ctl rollout resume CLUSTER/talos"';

/** The failure message for a machine that runs a different image than was installed. */
export function describeFallback(running: Image, target: Image): string {
  return `the machine went back to ${imageName(running, target)} instead of running ${
    imageName(target, running)
  }: ${RECOVERY_ADVICE}`;
}

/**
 * Talos resets the default boot entry only if it falls back by itself, not if an operator uses the
 * boot menu. An upgrade keeps the default entry, and would overwrite the only system that works.
 * An image that no factory has built cannot be installed again.
 */
export function afterFallback(seen: ReportedImage): Changes {
  return { needsReinstall: seen.schematic !== "" };
}

/** The failure message for a machine that has not passed the health gate with an image. */
export function describeUnhealthy({ version }: Image, cause = ""): string {
  return `the machine has not become healthy with ${version}${cause && ` (${cause})`}: ` +
    "fix the machine, or roll back the upgrade";
}

/** The failure message for a failed installation. */
export function notInstalled(words: string): string {
  return `the Talos installation failed (${words}): ${RECOVERY_ADVICE}`;
}

/** Plans the next action of an upgrade that is in progress. */
export function planInProgress(record: MachineUpgradeSpec, facts: UpgradeFacts): UpgradeDecision {
  const move = stepOf(record, facts);
  const standing = record.installed === undefined ? UpgradeState.NEW : UpgradeState.UPGRADING;
  return { ...move, changes: { standing, ...move.changes } };
}

function stepOf(record: MachineUpgradeSpec, facts: UpgradeFacts): UpgradeDecision {
  const { restoreHold, slot } = facts.slotState;
  // An unreachable machine gets no call, and its timeouts keep running.
  if (restoreHold !== undefined && slot !== undefined && facts.live !== undefined) {
    return { changes: {}, waiting: restoreHold, retryAfterMs: REQUEUE_MS };
  }
  switch (record.step) {
    case Step.DRAIN:
      return drain(record, facts);
    case Step.PREPARE_ETCD:
      return prepareEtcd(record, facts);
    case Step.RELEASE:
      return release(record, facts);
    default:
      return afterDrain(record, facts);
  }
}

/** Before the installation an upgrade can end without any change to the disk. */
function isCanceled(record: MachineUpgradeSpec, facts: UpgradeFacts): boolean {
  return !isSameImage(record.target, facts.wanted) || isLocked(facts.slotState) ||
    record.boot !== facts.boot || !isUp(facts) && elapsedMs(record, facts) > facts.drainTimeoutMs;
}

function fitsImage(facts: UpgradeFacts): boolean {
  return facts.whyUnfit() === undefined && !facts.awaitsConfig();
}

const UNREACHABLE: UpgradeDecision = {
  changes: { obstacle: "the machine is unreachable" },
  retryAfterMs: REQUEUE_MS,
};

function drain(record: MachineUpgradeSpec, facts: UpgradeFacts): UpgradeDecision {
  if (isCanceled(record, facts)) return advance(record, "canceled", facts);
  if (!isUp(facts)) return UNREACHABLE;
  const { disruption, nowMs } = facts;
  const operationId = upgradeIdOf(record);
  const wait = findDisruptionWait(disruption, operationId) ?? facts.baselineWait;
  if (wait === undefined) return advance(record, "drained", facts);
  const isQueued = disruption?.step === DisruptionStep.QUEUED;
  if (findYield(disruption, operationId) !== undefined || isQueued && facts.hasFailedElsewhere) {
    return advance(record, "canceled", facts, { retryAt: timestampFromMs(nowMs + YIELDED_MS) });
  }
  const hasTimedOut = disruption?.drainWait === DrainWait.TIMED_OUT &&
    disruption.tickets.includes(operationId);
  const error = hasTimedOut ? wait.message : "";
  return {
    changes: {
      status: wait.message,
      reasonCode: wait.code,
      reasonSubjects: [...wait.subjects ?? []],
      obstacle: "",
      error,
    },
    retryAfterMs: REQUEUE_MS,
  };
}

function prepareEtcd(record: MachineUpgradeSpec, facts: UpgradeFacts): UpgradeDecision {
  if (isCanceled(record, facts)) return advance(record, "canceled", facts);
  if (!isUp(facts) || facts.seen === undefined) return UNREACHABLE;
  if (facts.check?.refusal !== undefined) {
    // The slot is returned, so that a failed machine can be fixed or removed.
    if (elapsedMs(record, facts) > SKIPPED_MS) return advance(record, "canceled", facts);
    return { changes: {}, waiting: facts.check.refusal, retryAfterMs: FINAL_CHECK_POLL_MS };
  }
  // The reboot would interrupt the installation, and the next boot would look like a fallback.
  const mayReboot = facts.disruption?.reboot?.boot === facts.boot;
  if (mayReboot && elapsedMs(record, facts) < CALL_IGNORED_MS) {
    return { changes: { status: "waiting for the requested reboot" }, retryAfterMs: REQUEUE_MS };
  }
  // A patch may have arrived during the drain.
  if (!fitsImage(facts)) return advance(record, "canceled", facts);
  const [from, to] = [facts.seen.talos, facts.wanted.talos];
  if (!facts.slotState.joinsEtcd || !changesEtcd(from, to) || facts.hasPinnedEtcd()) {
    return advance(record, "etcdCompatible", facts);
  }
  // Also for an upgrade: an abandoned rollback may have left a downgrade enabled.
  const changes = { cancelsEtcdDowngrade: true };
  const version = etcdDowngradeFor(from, to);
  if (version === undefined) return advance(record, "etcdCompatible", facts, changes);
  const status = `downgrading etcd to ${version}`;
  if (!record.cancelsEtcdDowngrade) return { changes: { ...changes, status }, retryAfterMs: 0 };
  const error = record.obstacle !== "" && elapsedMs(record, facts) > ETCD_DOWNGRADE_TIMEOUT_MS
    ? `etcd cannot be downgraded to ${version}, which Talos ${to} needs: ${record.obstacle}; ` +
      `make all etcd members healthy, or stay on Talos ${from}`
    : "";
  return calling("downgradeEtcd", record, { status, error });
}

function afterDrain(record: MachineUpgradeSpec, facts: UpgradeFacts): UpgradeDecision {
  const { seen, live, boot } = facts;
  const { step, installed, target = facts.wanted } = record;
  const isInMaintenance = live?.stage === Stage.MACHINE_STAGE_MAINTENANCE;
  if (seen === undefined || !(installed === undefined ? isInMaintenance : isUp(facts))) {
    return planUnreachable(record, facts);
  }
  if (step === Step.RECOVER) return recover(record, seen, facts);
  // Some machines keep their WireGuard key, which identifies the boot, across a reboot.
  if (boot !== record.boot || mayBeRunning(seen, target) && !mayBeRunning(seen, installed)) {
    if (installed !== undefined) return advance(record, "booted", facts);
    return advance(record, "maintenanceUpgradeEnded", facts, {
      failure: mayBeRunning(seen, target) ? "" : describeFallback(identify(seen), target),
    });
  }
  const isLate = elapsedMs(record, facts) > UPGRADE_IGNORED_MS;
  if (step === Step.INSTALL || step === Step.REBOOT) {
    if (facts.check?.refusal !== undefined) {
      return { changes: {}, waiting: facts.check.refusal, retryAfterMs: FINAL_CHECK_POLL_MS };
    }
    const error = isLate && record.obstacle !== ""
      ? `the installation or reboot request keeps failing: ${record.obstacle}; restart the machine`
      : "";
    return calling(step === Step.INSTALL ? "install" : "reboot", record, { error });
  }
  // If such a machine falls back to its old version, only its absence shows the reboot.
  return isLate
    ? advance(record, record.obstacle === "" ? "rebootOverdue" : "booted", facts)
    : { changes: {}, retryAfterMs: REQUEUE_MS };
}

function planUnreachable(record: MachineUpgradeSpec, facts: UpgradeFacts): UpgradeDecision {
  const awayMs = elapsedMs(record, facts);
  if (facts.slotState.machineLock !== undefined && awayMs > SKIPPED_MS) {
    return { changes: { standing: UpgradeState.LOCKED }, isSkipped: true };
  }
  const isKnownAway = record.error !== "" || facts.slotState.isExemptFromChecks === true;
  if (countedMs(facts, facts.nowMs - awayMs, isKnownAway) <= LOST_MS) {
    return record.step === Step.RETURN ? UNREACHABLE : { changes: {}, retryAfterMs: REQUEUE_MS };
  }
  const isUndecided = record.error === "" && isSameImage(record.target, facts.wanted);
  if (facts.slotState.isExemptFromChecks && isUndecided) {
    const blocker = "the machine is out of service; its upgrade continues when it runs again";
    return { changes: { obstacle: blocker }, retryAfterMs: REQUEUE_MS };
  }
  const error =
    `the machine has been unreachable since ${new Date(facts.nowMs - awayMs).toISOString()}: ` +
    `bring it back, or ${
      facts.slotState.joinsEtcd ? "" : "lock it or "
    }remove it from the cluster to continue without it`;
  // The target changed since this machine failed, so the other machines may go on.
  const isSkipped = !isSameImage(record.target, facts.wanted);
  return {
    changes: { error, ...(isSkipped ? { standing: UpgradeState.AWAY } : {}) },
    isSkipped,
    ...(record.error === error ? {} : { call: "readLog" }),
  };
}

function recover(
  record: MachineUpgradeSpec,
  seen: ReportedImage,
  facts: UpgradeFacts,
): UpgradeDecision {
  const { health, wanted } = facts;
  const target = imageToInstall(record, facts);
  const installed = identify(seen, target, record.installed);
  const hasTarget = isSameImage(installed, target);
  const bootEntry = hasTarget ? { needsReinstall: false } : afterFallback(seen);
  const backMs = listenedMs(facts, facts.nowMs - elapsedMs(record, facts));
  const isEtcdDowngraded =
    etcdDowngradeFor(record.installed?.talos ?? "", installed.talos) !== undefined;
  const unhealthyImage = health?.isPassed ? undefined : hasTarget ? target : record.unhealthyImage;
  const end = (failure: string, call: UpgradeCall): UpgradeDecision => ({
    ...advance(record, failure === "" ? "healthy" : "failed", facts, {
      installed,
      failure,
      unhealthyImage,
      ...bootEntry,
      adopted: false,
      hasFallback: hasTarget,
      // etcd ends the downgrade by itself when its last member runs the older version.
      cancelsEtcdDowngrade: record.cancelsEtcdDowngrade && !isEtcdDowngraded,
      log: [],
    }),
    ...(failure === "" ? {} : { call }),
  });
  if (health?.isPassed || !hasTarget && backMs > LOST_MS) {
    return end(hasTarget ? "" : describeFallback(installed, target), "readLogBefore");
  }
  // A reinstallation only repairs the boot entry, so an image that was unhealthy stays so.
  const staysUnhealthy = record.needsReinstall && hasTarget &&
    isSameImage(record.unhealthyImage, installed);
  const isUndone = (staysUnhealthy || !isSameImage(record.target, wanted)) &&
    !isSameImage(installed, wanted) &&
    facts.isDecided && !isLocked(facts.slotState);
  const isSafe = () => fitsImage(facts) && facts.findRisks().hold === undefined;
  if (isUndone && backMs > BROKEN_MS && isSafe()) {
    // The machine keeps its rollout slot, so no other machine goes down before this rollback.
    const needsDrain = record.ill && isServing(facts.live);
    return advance(record, needsDrain ? "rollbackNeedsDrain" : "rollbackRequested", facts, {
      installed,
      unhealthyImage,
      ...bootEntry,
      target: wanted,
      boot: facts.boot,
    });
  }
  const obstacle = health?.reason ?? "";
  if (backMs > (facts.slotState.machineLock === undefined ? LOST_MS : SKIPPED_MS)) {
    return end(describeUnhealthy(target, obstacle), "readLog");
  }
  // A new verdict causes a reconcile.
  return { changes: { obstacle, error: "" }, retryAfterMs: isUndone ? HEALTH_POLL_MS : REQUEUE_MS };
}

/** Whether the fallback or an etcd downgrade is still active. */
export function needsCleanUp(record: MachineUpgradeSpec, facts: UpgradeFacts): boolean {
  return (record.hasFallback || record.cancelsEtcdDowngrade) && isTalosReady(facts.live);
}

function release(record: MachineUpgradeSpec, facts: UpgradeFacts): UpgradeDecision {
  if (elapsedMs(record, facts) < SKIPPED_MS) {
    if (needsCleanUp(record, facts)) return calling("cleanUp", record);
    if (!isReleased(facts.disruption, upgradeIdOf(record))) {
      return { changes: {}, retryAfterMs: REQUEUE_MS };
    }
  }
  return advance(record, "released", facts, { rounds: record.rounds + 1, boot: "" });
}
