// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the removal of a machine from its cluster: cordon, drain, leave etcd, reset, delete the
 * Node.
 *
 * While the ClusterMachine exists undeleted, the removal can be canceled: it waits like any other,
 * and instead of its first call it stores `isCleared`, upon which the ClusterMachine is deleted.
 *
 * Each step is stored with its start time before its first call, so timeouts survive a server
 * restart. A strict drain and an etcd member that the quorum needs are waited for without a timeout;
 * these waits ask for an operator after a while. A NodeForceDestroyRequest ends every wait.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { listenedMs } from "../../../lib/base/listening.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import {
  type MachineRemoval,
  MachineRemovalSchema,
  RemovalStep,
} from "../../../proto/gen/batuta/controller_state_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { type ConfigStatusFacts, kept } from "../config_facts.ts";
import type { RemovalAction, RemovalFacts } from "./removal_facts.ts";
import {
  AWAY_MS,
  CALL_IGNORED_MS,
  CLEAN_UP_MS,
  FORCED_RESET_MS,
  NO_RESET_MS,
  SESSION_MS,
  TAKES_EFFECT_MS,
} from "../../safety/timers.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { FINAL_CHECK_POLL_MS } from "../../rollout/disruption/final_check.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { findWorkerWait } from "./workers_behind.ts";
import { disconnectedMessage, forceRemoveAdvice } from "./removal_messages.ts";
import { wasConfigured } from "../../config/install/installation_plan.ts";

/** The result of a step. */
type Outcome =
  | { readonly kind: "done" }
  /** The removal continues without a reset. */
  | { readonly kind: "letGo" }
  | { readonly kind: "wait"; readonly waiting: Reason; readonly progress?: Partial<MachineRemoval> }
  | {
    readonly kind: "act";
    readonly action: RemovalAction;
    readonly waiting: Reason;
    /** Written once the action has succeeded. */
    readonly progress?: Partial<MachineRemoval>;
    /** The step ends when the action succeeds. */
    readonly endsStep?: true;
  };

/** The inputs of a step. */
interface Situation {
  readonly facts: ConfigStatusFacts;
  readonly removal: RemovalFacts;
  readonly current: Resource<typeof ClusterMachineConfigStatus>;
  readonly progress: MachineRemoval;
  /** The time since the step started. */
  readonly elapsedMs: number;
  /** The listening time in the step, after which its calls are given up. */
  readonly triedMs: number;
}

/** The step has nothing more to do. */
const DONE: Outcome = { kind: "done" };

/** The requeue interval, in ms; a watch event usually comes first. */
const REQUEUE_MS = 10_000;

/**
 * The reset in this boot powers the machine off. One that keeps returning with a configuration loads
 * it from user data, and would join its cluster again at every boot.
 */
const LAST_RESET_BOOT = 3;

const { RemovalBlocked, RemovalTimedOut, RemovingMachine } = RemovalReason;
const CLEARED = RemovingMachine("the guards have passed, and the machine is about to leave");
const RESETTING = RemovingMachine("the machine is being reset");

const STEPS = new Map<RemovalStep, (situation: Situation) => Outcome>([
  [RemovalStep.DRAIN, drainStep],
  [RemovalStep.ETCD, etcdStep],
  [RemovalStep.RESET, resetStep],
  [RemovalStep.NODE, nodeStep],
]);

/** Decides the next step of a removal. */
export function planRemoval(
  machine: Resource<typeof ClusterMachine>,
  facts: ConfigStatusFacts,
  removal: RemovalFacts,
): Plan<typeof ClusterMachineConfigStatus, RemovalAction> {
  const { current } = facts;
  if (removal.isDetached) return { kind: "destroy", reason: "the machine keeps running" };
  if (!wasConfigured(current) && !removal.mayBeConfigured) {
    return { kind: "destroy", reason: "the machine was never configured" };
  }
  if (current === undefined) {
    return {
      kind: "write",
      spec: { removal: {} },
      labels: machine.metadata.labels,
      retryAfterMs: 0,
    };
  }
  const progress = current.spec.removal ?? create(MachineRemovalSchema);
  const keep = kept(machine, current);
  const store = (changes: Partial<MachineRemoval>) =>
    kept(machine, current, { removal: { ...progress, ...changes } });
  const since = timestampFromMs(removal.nowMs);
  if (isReconnecting(removal)) {
    const waiting = RemovalReason.WaitingForReconnect();
    return { ...keep, waiting, retryAfterMs: REQUEUE_MS };
  }
  const isCancelable = machine.metadata.phase === "running";
  const cleared = { ...store({ isCleared: true }), waiting: CLEARED, retryAfterMs: REQUEUE_MS };
  let skipsReset = false;
  for (const [step, planStep] of STEPS) {
    if (step < progress.step || skipsReset && step === RemovalStep.RESET) continue;
    const elapsedMs = progress.step === step ? removal.nowMs - instantMs(progress.since) : 0;
    const triedMs = listenedMs(removal, removal.nowMs - elapsedMs);
    const outcome = planStep({ facts, removal, current, progress, elapsedMs, triedMs });
    skipsReset ||= outcome.kind === "letGo";
    if (outcome.kind === "done" || outcome.kind === "letGo") continue;
    const { waiting } = outcome;
    // The step's start time is stored before any call that may fail.
    if (progress.step !== step) return { ...store({ step, since }), waiting, retryAfterMs: 0 };
    if (outcome.kind === "wait") {
      if (outcome.progress) return { ...store(outcome.progress), waiting, retryAfterMs: 0 };
      // The machine's MachineDisruption changes when its turn comes.
      const isTurn = waiting.code === DisruptionReason.WaitingForDisruptionBudget.code;
      if (isTurn && removal.isQueued) return { ...keep, waiting };
      return {
        ...keep,
        waiting,
        retryAfterMs: removal.check.refusal || removal.workersBehind
          ? FINAL_CHECK_POLL_MS
          : REQUEUE_MS,
      };
    }
    if (isCancelable) {
      // The quorum is checked under the etcd mutex.
      const { action } = outcome;
      return action.kind === "leaveEtcd" && !progress.isCleared
        ? { ...cleared, action: { ...action, isDryRun: true } }
        : cleared;
    }
    return {
      ...store({ ...outcome.progress, ...outcome.endsStep && { step: step + 1, since } }),
      action: outcome.action,
      waiting,
      retryAfterMs: outcome.endsStep ? 0 : REQUEUE_MS,
    };
  }
  return isCancelable ? cleared : { kind: "destroy", reason: "the machine has left its cluster" };
}

/**
 * After a server restart a machine without a session may be healthy. Treating it as dead would skip
 * its drain and remove its etcd member without a leadership transfer.
 */
function isReconnecting(removal: RemovalFacts): boolean {
  const { isObserved, isForced, isClusterLeaving, node, etcd } = removal;
  return !isObserved && !isForced &&
    !isClusterLeaving && (node !== undefined || etcd !== undefined);
}

/** Waits until the machine may be wiped. Nothing irreversible happens in this step. */
function drainStep(situation: Situation): Outcome {
  const { facts, removal: { check: { refusal }, etcd, node, isForced, isClusterLeaving } } =
    situation;
  if (isForced || isClusterLeaving || facts.target === undefined) return DONE;
  if (facts.stage === Stage.MACHINE_STAGE_MAINTENANCE && etcd === undefined) return DONE;
  if (facts.isConnected) return unlessRefused(DONE, situation);
  // A dead member must leave etcd before its successor can join.
  if (refusal === undefined && (etcd !== undefined || node === undefined)) return DONE;
  if (etcd !== undefined && refusal?.severity !== "progress") return unlessRefused(DONE, situation);
  return etcd === undefined && isResetAbandoned(situation)
    ? { kind: "letGo" }
    : waitForConnection(situation);
}

/** A stored step is no permission, so each destructive call follows a new check. */
function unlessRefused(outcome: Outcome, { removal: { check: { refusal } } }: Situation): Outcome {
  return refusal === undefined || outcome.kind === "wait"
    ? outcome
    : { kind: "wait", waiting: refusal };
}

/** A provider may destroy a machine that has left, so with health checks only a user gives up. */
function isResetAbandoned({ facts, removal: { hasChecks, check }, elapsedMs }: Situation): boolean {
  // A disconnected machine never gets its turn. Any other refusal, such as a pause, holds it.
  const lacksTurn = !facts.isConnected &&
    check.refusal?.code === DisruptionReason.WaitingForDisruptionBudget.code;
  return elapsedMs > NO_RESET_MS && !hasChecks && (check.refusal === undefined || lacksTurn);
}

/** Removes the machine's etcd member before the reset, because it counts toward the quorum. */
function etcdStep(situation: Situation): Outcome {
  const { facts, removal, elapsedMs } = situation;
  const { etcd, isForced, isAuthenticated, isClusterLeaving } = removal;
  if (removal.starter !== undefined && facts.stage !== Stage.MACHINE_STAGE_MAINTENANCE) {
    const skipsReset = isForced && (!facts.isConnected || situation.triedMs > CLEAN_UP_MS);
    return skipsReset ? { kind: "letGo" } : waitForBootstrapResult(situation);
  }
  if (etcd === undefined || isClusterLeaving) return DONE;
  // Even a forced removal does not wipe a member that etcd needs.
  if (isForced && situation.triedMs > CLEAN_UP_MS) return { kind: "letGo" };
  const target = facts.isConnected && isAuthenticated ? facts.target : undefined;
  if (target === undefined && etcd.peers.length === 0) {
    return isForced ? { kind: "letGo" } : waitForEtcd(
      situation,
      "the machine's member must leave etcd, but no control plane is connected: connect one",
    );
  }
  // A dead member captures no connection, and must leave etcd before its successor can join.
  const waiting = target && !situation.progress.isCleared && findWorkerWait(removal, elapsedMs);
  if (waiting) return { kind: "wait", waiting };
  return unlessRefused({
    kind: "act",
    action: { kind: "leaveEtcd", target, etcd },
    waiting: RemovingMachine("the machine's member is leaving etcd"),
    endsStep: true,
  }, situation);
}

/** Waits until it is known whether the bootstrap call started etcd. */
function waitForBootstrapResult(situation: Situation): Outcome {
  return waitForEtcd(
    situation,
    `etcd may have been bootstrapped on machine ${situation.removal.starter}, and the removal must wait for its answer: keep it connected`,
  );
}

function waitForEtcd(situation: Situation, reason: string): Outcome {
  return { kind: "wait", waiting: RemovalBlocked(`${reason}, or ${forceRemoveAdvice(situation)}`) };
}

/** Resets the machine, and waits until it has no configuration. */
function resetStep(situation: Situation): Outcome {
  const { facts, removal, triedMs } = situation;
  if (facts.target === undefined || isResetAbandoned(situation)) return DONE;
  if (removal.isForced && (!facts.isConnected || triedMs > FORCED_RESET_MS)) return DONE;
  if (facts.stage === Stage.MACHINE_STAGE_MAINTENANCE) return maintenanceOutcome(situation);
  // The machine may still join an etcd that another machine bootstraps.
  if (removal.starter !== undefined && removal.starter !== facts.target.machineId) {
    return waitForBootstrapResult(situation);
  }
  if (facts.stage === undefined && situation.progress.resetBoots >= LAST_RESET_BOOT) {
    return { kind: "wait", waiting: RemovalReason.ConfigReturnsAfterReset() };
  }
  if (facts.isConnected) return unlessRefused(runningOutcome(situation), situation);
  if (removal.mayStayAway && situation.progress.resetAt !== undefined) return DONE;
  // A reset ends with a reboot, during which the machine is disconnected.
  if (msSinceReset(situation) < AWAY_MS) return { kind: "wait", waiting: RESETTING };
  return waitForConnection(situation);
}

function waitForConnection(situation: Situation): Outcome {
  const end = situation.removal.hasChecks
    ? ", which skips the cluster's health checks"
    : `; after ${NO_RESET_MS / 86_400_000} days the removal finishes without a reset`;
  const advice = `start and connect it, or ${forceRemoveAdvice(situation)}${end}`;
  return { kind: "wait", waiting: RemovalBlocked(`${disconnectedMessage(situation)}: ${advice}`) };
}

function msSinceReset({ removal, progress }: Situation): number {
  return removal.nowMs - instantMs(progress.resetAt);
}

function maintenanceOutcome({ facts, current, progress, elapsedMs }: Situation): Outcome {
  const { target, boot } = facts;
  // A machine in maintenance mode has no configuration if it has rebooted since the configuration
  // was applied, or if it accepted a reset in this boot.
  const isAnotherBoot = current.spec.appliedInBoot !== boot;
  if (target === undefined || isAnotherBoot || progress.resetInBoot === boot) {
    return DONE;
  }
  const hasConfig = current.spec.clusterMachineConfigSha256 !== "";
  if (hasConfig && elapsedMs < TAKES_EFFECT_MS) {
    return {
      kind: "wait",
      waiting: RemovingMachine(
        "the machine has just received its configuration; the reset starts after it has booted",
      ),
    };
  }
  return {
    kind: "act",
    action: { kind: "check", target },
    waiting: RemovingMachine("checking whether the machine has a configuration"),
    progress: { resetInBoot: boot },
    endsStep: true,
  };
}

const GOING_DOWN: ReadonlySet<Stage | undefined> = new Set([
  Stage.MACHINE_STAGE_RESETTING,
  Stage.MACHINE_STAGE_REBOOTING,
  Stage.MACHINE_STAGE_SHUTTING_DOWN,
]);

function runningOutcome(situation: Situation): Outcome {
  const { facts, removal, progress, elapsedMs } = situation;
  const { target, boot, stage } = facts;
  const resetIn = progress.resetInBoot;
  const toldMs = msSinceReset(situation);
  const waiting = elapsedMs < AWAY_MS || resetIn === undefined ? RESETTING : RemovalTimedOut(
    `the machine accepted a reset and is not wiped yet: restart it, or ${
      forceRemoveAdvice(situation)
    }`,
  );
  const boots = progress.resetBoots + Number(resetIn !== boot);
  const resets: Outcome = target === undefined ? DONE : {
    kind: "act",
    action: {
      kind: "reset",
      target,
      etcd: removal.etcd,
      powersOff: boots >= LAST_RESET_BOOT,
      ...removal.dataDisks?.length && { dataDisks: removal.dataDisks },
    },
    waiting,
    progress: { resetInBoot: boot, resetBoots: boots, resetAt: timestampFromMs(removal.nowMs) },
  };
  if (stage === undefined) {
    // The machine may be rebooting. A reset can work even if no session is ever established.
    if (resetIn === undefined && elapsedMs > SESSION_MS) return resets;
    // Talos stops its API first and wipes last, so a restart now would leave the secrets behind.
    if (resetIn !== undefined && toldMs < AWAY_MS) return { kind: "wait", waiting: RESETTING };
    const cause = removal.sessionError === "" ? "" : ` (${removal.sessionError})`;
    const silent = `the machine must be reset and its API does not answer${cause}`;
    return {
      kind: "wait",
      waiting: elapsedMs > SESSION_MS
        ? RemovalBlocked(`${silent}: restart it, or ${forceRemoveAdvice(situation)}`)
        : RemovingMachine(silent),
    };
  }
  // A machine that accepts the cluster's credentials has booted with its configuration.
  const isStillConfigured = resetIn !== boot && removal.isAuthenticated;
  const hasNotBegun = resetIn === boot && !GOING_DOWN.has(stage) && toldMs > CALL_IGNORED_MS;
  if (resetIn !== undefined && !isStillConfigured && !hasNotBegun) return { kind: "wait", waiting };
  // The node may have pods again, so the next reset needs its budget slot and its drain like the first.
  return progress.resetAt !== undefined && removal.node !== undefined
    ? { kind: "wait", waiting, progress: { resetAt: undefined } }
    : resets;
}

/** Deletes the Node. Kubernetes does not do that, and pods stay bound to it until then. */
function nodeStep({ removal: { node, isClusterLeaving }, triedMs }: Situation): Outcome {
  if (node === undefined || isClusterLeaving || triedMs > CLEAN_UP_MS) return DONE;
  if (node.isShared === true) {
    // The node may have been cordoned before the other machine took it over.
    const waiting = RemovingMachine(
      `uncordoning node "${node.name}", which another machine has taken over`,
    );
    return { kind: "act", action: { kind: "uncordon", node }, waiting, endsStep: true };
  }
  return {
    kind: "act",
    action: { kind: "removeNode", node },
    waiting: RemovingMachine(`node "${node.name}" is being removed from Kubernetes`),
    endsStep: true,
  };
}
