// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the steps that restore a cluster's etcd on its existing control planes.
 *
 * No machine is wiped before the backup to restore is verified in the backup location. etcd is
 * started only when no control plane has data, on a machine that was recorded in advance. Once
 * the new etcd may have accepted a write, a machine is wiped only if it is proven not to be a
 * member.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { about, type Reason } from "../../../lib/base/reason.ts";
import type { Write } from "../../../lib/cosi/plan.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  type EtcdRecoveryStatusSpec as Run,
  EtcdRecoveryStatusSpec_Phase as Phase,
} from "../../../proto/gen/batuta/recovery_pb.ts";
import type { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { idsOf } from "./recovery_answer.ts";
import { chooseJoiner, chooseLeaver, isLeaveOverdue } from "./recovery_order.ts";
import {
  describe,
  hasData,
  isStopped,
  isVoting,
  type ReachableMachine,
  type SurveyedMachine,
} from "./survey.ts";
import { whyNoRestore } from "./restore_refusal.ts";

/** An action on machines during a recovery. */
export type RecoveryAction =
  | { readonly kind: "save" | "restore"; readonly machine: ReachableMachine }
  | {
    readonly kind: "leave";
    readonly machine: ReachableMachine;
    readonly wipeOnFailure: readonly ReachableMachine[];
  }
  | { readonly kind: "wipe"; readonly machines: readonly ReachableMachine[] }
  | { readonly kind: "restartKubelets" };

type Step = Write<typeof EtcdRecoveryStatus, RecoveryAction>;

const REQUEUE_MS = 2_000;
/** The requeue interval for machines that may never reconnect. A reconnect triggers a reconcile. */
const SLOW_REQUEUE_MS = 60_000;

/** Whether the recovery is unfinished, or a control plane may still have the old etcd data. */
export function isOpen({ phase, stale }: Run): boolean {
  return stale.length > 0 || ![Phase.NONE, Phase.DONE, Phase.ABANDONED].includes(phase);
}

/** Plans the next step of an unfinished recovery. */
export function planRecovery(stored: Run, seen: readonly SurveyedMachine[], nowMs: number): Step {
  // A machine that left the cluster and rejoined has already been wiped.
  const original = seen.filter(({ sinceMs }) => sinceMs <= instantMs(stored.started));
  const stale = original.filter(({ id, state }) =>
    stored.phase === Phase.WIPING
      ? state === "stopped" ||
        stored.stale.includes(id) && stored.without.includes(id) && state !== "empty"
      : stored.stale.includes(id)
  );
  // A machine that reconnects may give the old etcd its quorum back, and empty machines would join
  // that etcd.
  if (stored.phase === Phase.JOINING) {
    stale.push(...original.filter((each) => isInOldEtcd(stored, each) && !stale.includes(each)));
  }
  const fresh = seen.filter((machine) => !stale.includes(machine));
  const run = { ...stored, stale: stale.map(({ id }) => id) };
  if (run.phase === Phase.SAVING) return planSaving(run, seen, nowMs);
  if (run.phase !== Phase.WIPING && run.phase !== Phase.RESTORING) {
    return planJoining(run, fresh, stale, nowMs);
  }
  if (original.length === 0) {
    return next(run, {
      phase: Phase.ABANDONED,
      reason: "all its control planes have left the cluster",
    });
  }
  const machines = seen.filter(hasData);
  const hasBegun = fresh.some(({ state }) => state !== "empty") ||
    !fresh.some(({ id }) => id === run.first);
  if (run.phase === Phase.RESTORING) {
    // A machine reconnected with the old etcd; the empty machines may join it while it is being
    // wiped.
    if (!hasBegun && machines.length > 0) return next(run, { phase: Phase.WIPING });
    return planRestoring(run, fresh, nowMs);
  }
  if (machines.length > 0) return planWiping(run, seen, nowMs);
  // etcd cannot be bootstrapped on a machine where it is stopped.
  const stopped = stale.find(isStopped);
  return fresh.length === 0 && stopped ? wipe(run, [stopped]) : chooseFirst(run, fresh);
}

function planWiping(run: Run, seen: readonly SurveyedMachine[], nowMs: number): Step {
  const machines = seen.filter(hasData);
  const machine = chooseLeaver(run, seen);
  const isOverdue = isLeaveOverdue(run, nowMs);
  if (machine === undefined || machine === "later" && isOverdue) return wipe(run, machines);
  if (machine === "later") {
    return pause(
      run,
      BackupReason.EtcdRestoreInProgress("waiting for a member that can leave the old etcd"),
    );
  }
  return {
    ...pause(run, BackupReason.EtcdRestoreInProgress(`removing ${machine.id} from the old etcd`)),
    action: { kind: "leave", machine, wipeOnFailure: isOverdue ? machines : [] },
  };
}

function wipe(run: Run, machines: readonly ReachableMachine[]): Step {
  return {
    ...pause(run, BackupReason.EtcdRestoreInProgress(`wiping etcd data on ${idsOf(machines)}`)),
    action: { kind: "wipe", machines },
  };
}

function isInOldEtcd({ staleMembers }: Run, { member }: SurveyedMachine): boolean {
  return member?.members.some((id) => staleMembers.includes(id)) ?? false;
}

function next(run: Run, changes: Partial<Run>): Step {
  return { kind: "write", spec: { ...run, reason: "", ...changes }, retryAfterMs: 0 };
}

function pause(run: Run, waiting: Reason): Step {
  return {
    kind: "write",
    spec: { ...run, reason: waiting.message },
    waiting,
    retryAfterMs: REQUEUE_MS,
  };
}

function planSaving(run: Run, seen: readonly SurveyedMachine[], nowMs: number): Step {
  if (run.snapshot === "" && seen.some(isVoting)) {
    return next(run, {
      phase: Phase.ABANDONED,
      reason: "etcd has its quorum again; nothing was changed",
    });
  }
  // An earlier release may have accepted the request, or a machine may have changed since.
  const refusal = whyNoRestore(seen);
  if (refusal !== undefined) {
    return next(run, { phase: Phase.ABANDONED, reason: `${refusal}; nothing was changed` });
  }
  const machine = seen.filter(hasData).find(({ id }) => id === run.source);
  if (run.source !== "" && machine === undefined) {
    if (
      seen.some(({ id, state }) => id === run.source && state !== "empty" && state !== "stopped")
    ) {
      return pause(
        run,
        about(
          BackupReason.EtcdRestoreWaitingForMachines(
            `${run.source}, whose data is to be saved, does not answer`,
          ),
          [run.source],
        ),
      );
    }
    return next(run, {
      phase: Phase.ABANDONED,
      reason: `${run.source} has lost its data; nothing was changed`,
    });
  }
  const left = seen.filter(({ id }) => run.without.includes(id));
  const step = next(run, {
    phase: Phase.WIPING,
    stepStarted: timestampFromMs(nowMs),
    stale: left.map(({ id }) => id),
    staleMembers: left.map(({ knownMember }) => knownMember),
  });
  return machine === undefined ? step : { ...step, action: { kind: "save", machine } };
}

function chooseFirst(run: Run, fresh: readonly SurveyedMachine[]): Step {
  const late = fresh.filter(({ state }) => state !== "empty");
  const first = fresh.find(({ isLeaving }) => !isLeaving) ?? fresh[0];
  if (late.length > 0 || first === undefined) {
    return pause(
      run,
      about(
        BackupReason.EtcdRestoreWaitingForMachines(
          `waiting for all control planes to reconnect without etcd data: ${
            idsOf(late) || "none is left"
          }`,
        ),
        late.map(({ id }) => id),
      ),
    );
  }
  // A machine gets the same member ID each time etcd is bootstrapped on it.
  const staleMembers = run.staleMembers.filter((id) => id !== first.knownMember);
  return next(run, { phase: Phase.RESTORING, first: first.id, staleMembers });
}

function planRestoring(run: Run, fresh: readonly SurveyedMachine[], nowMs: number): Step {
  const voter = fresh.find(isVoting);
  if (voter !== undefined && isInOldEtcd(run, voter)) {
    return pause(
      run,
      BackupReason.EtcdRestoreConflict(voter.id, run.without.join(", ")),
    );
  }
  if (voter !== undefined) {
    return {
      ...next(run, { phase: Phase.JOINING, stepStarted: timestampFromMs(nowMs) }),
      action: { kind: "restartKubelets" },
    };
  }
  const machine = fresh.find(({ id }) => id === run.first);
  if (machine === undefined) return chooseFirst(run, fresh);
  if (machine.state !== "empty" || fresh.some(hasData)) {
    return pause(
      run,
      BackupReason.EtcdRestoreInProgress(
        `etcd is starting from ${run.snapshot}: ${fresh.map(describe).join("; ")}`,
      ),
    );
  }
  return {
    ...pause(run, BackupReason.EtcdRestoreInProgress(`uploading ${run.snapshot} to ${machine.id}`)),
    action: { kind: "restore", machine },
  };
}

function planJoining(
  stored: Run,
  fresh: readonly SurveyedMachine[],
  wereStale: readonly SurveyedMachine[],
  nowMs: number,
): Step {
  const lists = fresh.filter((each) => isVoting(each) && !isInOldEtcd(stored, each)).flatMap((
    { member },
  ) => member?.members ?? []);
  const stale = wereStale.filter(({ member }) => !member || !lists.includes(member.id));
  const run = { ...stored, stale: stale.map(({ id }) => id) };
  // A member that does not report its ID may have just joined.
  const areAllKnown = lists.every((id) => fresh.some(({ member }) => member?.id === id));
  const queue = stale.filter((each) => hasData(each) || isStopped(each)).filter(({ member }) =>
    lists.length > 0 && (member || areAllKnown)
  );
  const isExpected = ({ id }: SurveyedMachine) => !run.without.includes(id);
  const late = [
    ...fresh.filter((machine) => !isVoting(machine)),
    ...wereStale.filter((each) => stale.includes(each) ? isExpected(each) : !isVoting(each)),
  ].filter(({ isLeaving }) => !isLeaving);
  const joining = [...fresh, ...wereStale].filter((each) =>
    stale.includes(each)
      ? each.id === run.admitted || each.state === "empty" || each.state === "starting" ||
        each.state === "away" && isExpected(each)
      : late.includes(each)
  );
  // An old etcd that has its quorum again accepts writes and members, so it cannot wait.
  const revived = queue.filter(isVoting);
  const joiner = chooseJoiner(run, queue, joining, nowMs);
  if (revived.length === 0 && joiner !== undefined && joiner.id !== run.admitted) {
    return next(run, { admitted: joiner.id, stepStarted: timestampFromMs(nowMs) });
  }
  const machines = revived.length > 0 || joiner === undefined ? revived : [joiner];
  const wiping = machines.length === 0 ? {} : { action: { kind: "wipe", machines } as const };
  if (run.phase === Phase.JOINING) {
    return late.length === 0 ? next(run, { phase: Phase.DONE }) : {
      ...pause(
        run,
        BackupReason.EtcdRestoreInProgress(`waiting for ${idsOf(late)} to join etcd`),
      ),
      ...wiping,
    };
  }
  if (stale.length === 0) return { kind: "write", spec: run };
  return {
    kind: "write",
    spec: run,
    waiting: about(
      BackupReason.EtcdRestoredWithoutMachines(idsOf(stale)),
      stale.map(({ id }) => id),
    ),
    retryAfterMs: stale.some(({ target }) => target) ? REQUEUE_MS : SLOW_REQUEUE_MS,
    ...wiping,
  };
}
