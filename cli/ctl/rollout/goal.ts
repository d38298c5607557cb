// SPDX-License-Identifier: AGPL-3.0-or-later

/** The goal of `rollout status` and of a write with `--wait`: no operation is left. @module */

import { listedNames, oneLine } from "../../../lib/base/words.ts";
import {
  type ClusterProgress,
  RolloutBlocker_Kind as Blocker,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import { findStopped, type Goal, isCurrent, MEMBERSHIP_GRACE_MS } from "./follow.ts";

/** `rollouts` leaves out machines that join or leave, and manifest groups. */
export type Scope = "rollouts" | "all";

/** What the server does after a command has returned. */
export type Aftermath = Scope | "powerOff" | "readoption" | "stages";

/** The watch after a rollout is not awaited, nor are the manifests that a user may apply. */
export function settledGoal(scope: Scope, untilMs: number): Required<Goal> {
  const awaited = ({ operations }: ClusterProgress) =>
    operations.filter(({ kind, phase }) =>
      phase !== "watching" && (isRollout(kind) || scope === "all" && kind !== "manifests")
    );
  const manifests = ({ blockers }: ClusterProgress) =>
    blockers.filter(({ kind }) => scope === "all" && kind === Blocker.MANIFESTS);
  return {
    untilMs,
    isReached: (progress) =>
      isCurrent(progress) && awaited(progress).length + manifests(progress).length === 0,
    findStop(progress) {
      const failure = manifests(progress).find(({ isFailure }) => isFailure);
      return findStopped(awaited(progress)) ??
        (failure && { message: oneLine(failure.message), graceMs: MEMBERSHIP_GRACE_MS });
    },
  };
}

/** The last line of a wait. Rollouts go on without locked machines, and it names them. */
export function describeSettled(cluster: string, progress: ClusterProgress): string {
  const machines = progress.tree?.parts.flatMap(({ parts }) => parts) ?? [];
  const skipped = progress.blockers.filter(({ kind }) => kind === Blocker.CONFIG)
    .map(({ id }) => machines.find((machine) => machine.id === id)?.text.split(" ")[0] ?? id);
  const rest = skipped.length === 0
    ? ""
    : `; the configuration of ${listedNames(skipped)} is still pending`;
  return oneLine(`cluster ${cluster} has no rollout in progress${rest}`);
}
