// SPDX-License-Identifier: AGPL-3.0-or-later

/** The goal of `rollout status` and of a write with `--wait`: no operation is left. @module */

import { listedNames, oneLine } from "../../../lib/base/words.ts";
import {
  type ClusterProgress,
  type Operation,
  RolloutBlocker_Kind as Blocker,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { findStopped, type Goal, isCurrent, MEMBERSHIP_GRACE_MS } from "./follow.ts";

/** `rollouts` leaves out machines that join or leave, and manifest groups. */
export type Scope = "rollouts" | "all";

/** What the server does after a command has returned. */
export type Aftermath = Scope | "inFlight" | "powerOff" | "readoption";

/** How long a node may stay cordoned after its change, and the DNS of a new cluster take to start. */
const REMNANT_GRACE_MS = 5 * 60_000;

/** Whether an operation is the completed rollback of other patches than those that a command wrote. */
function isOtherRollback(
  { phase, rollouts, changes, machines }: Operation,
  written: readonly string[],
): boolean {
  if (phase !== "rolled-back" || written.length === 0 || rollouts.length === 0) return false;
  const isComplete = machines.every((machine) =>
    machine.state !== "failed" || machine.phase === "rolled-back"
  );
  // A rollout without a cause, or of anything but a patch, may be the command's own.
  const others = changes.filter(({ type, id }) =>
    type === ConfigPatch.type && !written.includes(id)
  );
  return isComplete && others.length === rollouts.length;
}

/**
 * The watch after a rollout is not awaited, nor are the manifests that a user may apply.
 *
 * @param patches The IDs of the patches that the command has written. They roll out beside a held one.
 */
export function settledGoal(
  scope: Scope,
  untilMs: number,
  patches: readonly string[] = [],
  /** The command had `--now`, so it does not wait for other changes that wait for a window. */
  isUrgent = false,
): Required<Goal> {
  const isInScope = (kind: string): boolean =>
    isRollout(kind) || (scope === "all" && kind !== "manifests");
  const isOvertaken = (operation: Operation): boolean =>
    isUrgent && waitsForWindow(operation) &&
    !operation.changes.some(({ id }) => patches.includes(id));
  const awaited = ({ operations }: ClusterProgress) =>
    operations.filter((one) =>
      one.phase !== "watching" && isInScope(one.kind) && !isOtherRollback(one, patches)
    ).filter((one) => !isOvertaken(one));
  const manifests = ({ blockers }: ClusterProgress) =>
    blockers.filter(({ kind }) => scope === "all" && kind === Blocker.MANIFESTS);
  // A patch may be one step of the repair of a cluster's DNS.
  const remnants = ({ blockers }: ClusterProgress) =>
    blockers.filter(({ kind, outlastsOperation }) =>
      outlastsOperation && (scope === "all" || kind !== Blocker.READINESS)
    );
  return {
    untilMs,
    isReached: (progress) =>
      isCurrent(progress) &&
      [awaited, manifests, remnants].every((of) => of(progress).length === 0),
    findStop(progress) {
      const failure = manifests(progress).find(({ isFailure }) => isFailure);
      const [remnant] = awaited(progress).length === 0 ? remnants(progress) : [];
      return findStopped(awaited(progress)) ??
        (failure && { message: oneLine(failure.message), graceMs: MEMBERSHIP_GRACE_MS }) ??
        (remnant && { message: oneLine(remnant.message), graceMs: REMNANT_GRACE_MS });
    },
  };
}

function waitsForWindow({ phase, obstacle }: Operation): boolean {
  return phase === "queued" || obstacle?.code === RolloutReason.OutsideMaintenanceWindow.code;
}

/** The last line of a wait. Rollouts go on without locked machines, and it names them. */
export function describeSettled(cluster: string, progress: ClusterProgress): string {
  const held = progress.operations.find(({ kind, phase }) =>
    phase === "rolled-back" || (phase === "paused" && isRollout(kind))
  );
  if (held) {
    return oneLine(`the change is rolled out in cluster ${cluster}; still held: ${held.headline}`);
  }
  const machines = progress.tree?.parts.flatMap(({ parts }) => parts) ?? [];
  const skipped = progress.blockers.filter(({ kind }) => kind === Blocker.CONFIG)
    .map(({ id }) => machines.find((machine) => machine.id === id)?.text.split(" ")[0] ?? id);
  const rest = skipped.length === 0
    ? ""
    : `; the configuration of ${listedNames(skipped)} is still pending`;
  return oneLine(`cluster ${cluster} has no rollout in progress${rest}`);
}
