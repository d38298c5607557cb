// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the operations of a cluster until a goal is reached, a person is needed, or time is up. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import {
  type ClusterProgress,
  type Operation,
  RolloutBlocker_Kind as Blocker,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { writeOutput } from "../../output_write.ts";
import { progressFrames, type Server, SERVER_AWAY } from "../answers.ts";
import { DEADLINE_GRACE_MS } from "../deadline.ts";
import { firstFrame } from "../live_view.ts";
import { createRedrawing } from "../output/redraw.ts";
import { createRolloutLog, LASTING_WAIT_MS } from "./log.ts";
import { clockOf, renderOperations } from "./render.ts";
import { type Ending, follow, type Goal as AnyGoal, type Stop, unfinished } from "../wait.ts";

/** Receives every frame that has changed, and the last one. */
export type Display = (progress: ClusterProgress, isLast: boolean) => void;

/** What a command waits for in a cluster. */
export interface Goal extends AnyGoal<ClusterProgress> {
  findStop?(progress: ClusterProgress): Stop | undefined;
}

/** Faults of a machine that joins or leaves, such as a CNI that is not installed yet, often end. */
export const MEMBERSHIP_GRACE_MS = 30_000;

/** Whether the server has processed all writes, so that its answer is not about an earlier change. */
export function isCurrent({ blockers }: ClusterProgress): boolean {
  return blockers.every(({ kind }) => kind !== Blocker.RECONCILE);
}

/** The first of some operations that needs a person. */
export function findStopped(operations: readonly Operation[]): Stop | undefined {
  const stopped = operations.find(({ needsPerson }) => needsPerson);
  if (stopped === undefined) return undefined;
  const { kind, headline, phase, obstacle, machines } = stopped;
  const failed = machines.find((one) => one.state === "failed" && one.phase !== "queued");
  const cause = phase === "blocked" || phase === "paused"
    ? ""
    : `: ${failed?.text || obstacle?.reason}`;
  const late = stopped.isDeadlineExceeded ? " (progress deadline exceeded)" : "";
  const message = oneLine(headline + cause + late);
  if (late && phase === "blocked") return { message, graceMs: DEADLINE_GRACE_MS };
  return isRollout(kind) ? { message } : { message, graceMs: MEMBERSHIP_GRACE_MS };
}

/** An operation that has exceeded its progress deadline, or that a drain has shown to break a workload. */
export function findStalled(operations: readonly Operation[]): Stop | undefined {
  const { code } = DisruptionReason.ChangeBreaksWorkload;
  return findStopped(
    operations.filter((each) => each.isDeadlineExceeded || each.obstacle?.code === code),
  );
}

/**
 * A completed rollback or a stalled operation, for the commands that have always waited while a rollout
 * is paused, blocked or failing. Those states can end by themselves, and scripts rely on that.
 */
export function findLastingStop({ operations }: ClusterProgress): Stop | undefined {
  const rolledBack = operations.filter(({ machines }) =>
    machines.some(({ phase }) => phase === "rolled-back")
  );
  return findStopped(rolledBack) ?? findStalled(operations);
}

/** Writes one line for each change, with the time of day. */
export function createLogDisplay(write: (text: string) => void = writeOutput): Display {
  const linesOf = createRolloutLog();
  let wasAway = false;
  let timer: ReturnType<typeof setTimeout> | undefined;
  return function display(progress, isLast): void {
    clearTimeout(timer);
    const isAway = progress.blockers.includes(SERVER_AWAY);
    const lines = isAway && !wasAway ? [SERVER_AWAY.message] : linesOf(progress);
    wasAway = isAway;
    if (lines.length > 0) write(lines.map((line) => `${clockOf(Date.now())} ${line}\n`).join(""));
    // No new frame arrives while a wait lasts.
    if (isLast || isAway) return;
    timer = setTimeout(() => display(progress, false), LASTING_WAIT_MS);
    Deno.unrefTimer(timer);
  };
}

/** Redraws the operations on a terminal, and writes a log otherwise. */
export function createDisplay(): Display {
  if (!Deno.stdout.isTerminal()) return createLogDisplay();
  const show = createRedrawing();
  return (progress, isLast) => {
    const away = progress.blockers.includes(SERVER_AWAY) ? [SERVER_AWAY.message] : [];
    show((isBrief) => [...away, ...renderOperations(progress, isBrief)], isLast);
  };
}

/** Follows a cluster, also across restarts of the server. */
export function followRollout(
  server: Server,
  cluster: string,
  goal: Goal,
  display: Display = createDisplay(),
): Promise<Ending<ClusterProgress>> {
  // The progress of a large cluster is updated only every few seconds.
  const reread = async (): Promise<ClusterProgress | undefined> => {
    const fresh = await firstFrame(progressFrames(server, cluster));
    return isCurrent(fresh) ? fresh : undefined;
  };
  return follow({ frames: progressFrames(server, cluster), display, reread }, {
    ...goal,
    findStop: (view) => view.blockers.includes(SERVER_AWAY) ? undefined : goal.findStop?.(view),
  });
}

/** Throws unless the goal was reached. `subject` starts a sentence, such as "The reboot". */
export function checkEnding(
  { outcome, cause }: Ending<ClusterProgress>,
  subject: string,
  cluster: string,
): void {
  if (outcome === "reached") return;
  const command = sh`batuta ctl rollout status ${cluster}`;
  const text = `Cluster "${cluster}" needs a person: ${cause}; see "${command}"`;
  throw outcome === "stopped"
    ? new CodedError("failedPrecondition", text)
    : new CodedError("deadlineExceeded", unfinished(subject, command));
}
