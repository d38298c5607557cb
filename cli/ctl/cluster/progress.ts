// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows a cluster after it was created, scaled or deleted, and prints one line for each step. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import {
  type ClusterProgress,
  type Operation,
  RolloutBlocker_Kind as Blocker,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { writeOutput } from "../../output_write.ts";
import { type Server } from "../answers.ts";
import { acrossRestarts } from "../live_view.ts";
import { readHostNames } from "../machine/name.ts";
import { checkEnding, findStalled, followRollout } from "../rollout/follow.ts";

/** The end of an operation. A scaling does not wait for the sets and machines that it left alone. */
type Goal =
  | { readonly state: "ready" | "deleted" }
  | { readonly state: "scaled"; readonly untouched: ReadonlySet<string> };

function isAwaited(goal: Goal, id: string): boolean {
  return goal.state !== "scaled" || id !== "" && !goal.untouched.has(id);
}

function isOfGoal({ kind, machines, missing }: Operation, goal: Goal): boolean {
  return kind === "leave" ||
    kind === "join" && (missing > 0 || machines.some(({ id }) => isAwaited(goal, id)));
}

/** Whether each set has its machines, the new ones are ready, and none is leaving. */
function isReached({ phase, blockers }: ClusterProgress, goal: Goal): boolean {
  if (goal.state === "deleted") return phase !== "tearingDown";
  return !blockers.some(({ kind, id }) =>
    kind === Blocker.REMOVAL ||
    (kind === Blocker.READINESS || kind === Blocker.CONFIG) && isAwaited(goal, id)
  );
}

/** Waiting longer would not help a machine that gets no configuration. */
const INVALID: readonly string[] = [
  ConfigReason.InvalidConfig.code,
  ConfigReason.InvalidConfigPatch.code,
];

/** Prints the progress until the goal is reached. */
export async function followProgress(
  server: Server,
  cluster: string,
  goal: Goal,
  timeoutMs: number,
): Promise<void> {
  const untilMs = Date.now() + timeoutMs;
  const names = await readHostNames(acrossRestarts(server.state, untilMs));
  // A starting machine alternates between two stages, so each line is printed once.
  const said = new Set<string>();
  const say = (text: string, key = text): void => {
    if (said.has(key)) return;
    said.add(key);
    writeOutput(`${new Date().toTimeString().slice(0, 8)} ${oneLine(names.inText(text))}\n`);
  };
  let shown: ReadonlyMap<string, string> | undefined;
  const display = (view: ClusterProgress): void => {
    const machines = view.tree?.parts.flatMap(({ parts }) => parts).filter(({ id }) => id !== "");
    const stages = new Map(machines?.map(({ id, stage }) => [id, stage]));
    // Stages from before the operation are not printed.
    shown ??= new Map(
      [...stages].filter(([id]) => goal.state === "deleted" || !isAwaited(goal, id)),
    );
    for (const [id, stage] of stages) {
      // Every reboot disconnects a machine. If that lasts, it is shown as a wait.
      if (![shown.get(id), "disconnected", "unknown"].includes(stage)) say(`${id}: ${stage}`);
    }
    for (const id of shown.keys()) if (!stages.has(id)) say(`${id}: left the cluster`);
    shown = stages;
    if (goal.state === "ready") {
      view.milestones.forEach((text) => say(text));
      // With all machines ready, nothing else would say what the command waits for.
      const [only, ...others] = view.blockers;
      if (only?.kind === Blocker.READINESS && only.id === "" && others.length === 0) {
        say(`waiting: ${only.message}`);
      }
    }
    for (const { refs, code, reason, needsPerson, nextStep } of view.longWaits) {
      for (const { id } of refs) {
        say(`${id} is waiting: ${reason}`, id + code);
      }
      if (needsPerson && nextStep) say(`next step: ${nextStep}`);
    }
  };
  const ending = await followRollout(server, cluster, {
    untilMs,
    isReached(view) {
      const error = findError(view, cluster, goal);
      if (error === undefined) return isReached(view, goal);
      display(view);
      throw error;
    },
    findStop: ({ operations }) =>
      findStalled(operations.filter((operation) => isOfGoal(operation, goal))),
  }, display);
  if (ending.outcome !== "timedOut") return checkEnding(ending, "The operation", cluster);
  const [blocker] = goal.state === "ready" ? ending.view.blockers : [];
  const cause = blocker ? ` (${oneLine(names.inText(blocker.message))})` : "";
  throw new CodedError(
    "deadlineExceeded",
    `Cluster "${cluster}" is not ${goal.state} yet${cause}; the server continues, see "${sh`batuta ctl explain cluster ${cluster}`}"`,
  );
}

/** Why the goal cannot be reached. */
function findError(view: ClusterProgress, cluster: string, goal: Goal): CodedError | undefined {
  if (goal.state === "deleted") return undefined;
  if (view.phase !== "running") {
    return new CodedError("notFound", `Cluster "${cluster}" is being deleted`);
  }
  if (isReached(view, goal)) return undefined;
  const invalid = view.longWaits.find(({ code, machine, refs }) =>
    machine && INVALID.includes(code) && refs.some(({ id }) => isAwaited(goal, id))
  );
  return invalid &&
    new CodedError(
      "failedPrecondition",
      `Cluster "${cluster}" waits until its configuration is fixed: ${invalid.reason}`,
    );
}
