// SPDX-License-Identifier: AGPL-3.0-or-later

/** `--now` and `--accept-downtime` of the commands that start a rollout: `rollout resume` right after their write. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { ctl } from "../../../lib/base/shell.ts";
import type { Operation } from "../../../proto/gen/batuta/progress_pb.ts";
import type { Server } from "../answers.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { applyChanges } from "../plan/change_set.ts";
import { followRollout, isCurrent } from "./follow.ts";
import { subjectsOf } from "./subjects.ts";
import { operationOfVerb, printEffects, type VerbOptions } from "./verb_request.ts";
import { listClusters, listWrittenPatches } from "./wait.ts";

/** The server records the rollout of a write within this time. */
const RECORDING_MS = 120_000;

/** What a user has decided for a rollout before it exists. */
export interface Decisions {
  readonly now?: boolean | undefined;
  readonly acceptDowntime: readonly string[];
}

/** Stores the decisions on new rollouts. `namesOf` names the wanted ones of an operation. */
export async function decideOnRollouts(
  server: Server,
  cluster: string,
  { now, acceptDowntime }: Decisions,
  namesOf: (operation: Operation) => string[],
): Promise<void> {
  const steps = [
    ...acceptDowntime.length > 0
      ? [{ options: { acceptDowntime }, flags: ["--accept-downtime", acceptDowntime.join(",")] }]
      : [],
    ...now ? [{ options: { now }, flags: ["--now"] }] : [],
  ];
  if (steps.length === 0) return;
  const goal = { untilMs: Date.now() + RECORDING_MS, isReached: isCurrent };
  const { outcome, view: progress } = await followRollout(server, cluster, goal, () => {});
  const names = new Set(
    progress.operations.filter(({ phase }) => phase !== "watching").flatMap(namesOf),
  );
  const results = [];
  for (const { options } of steps) {
    for (const name of names) results.push(await resume(server, `${cluster}/${name}`, options));
  }
  if (results.includes(true)) return;
  const commands = steps.map(({ flags }) => `"${ctl("rollout", "resume", cluster, ...flags)}"`);
  const advice = `if it waits, run ${commands.join(" and ")}`;
  const text = `The change is stored, but has no rollout in cluster "${cluster}"; ${advice}`;
  if (outcome !== "reached") throw new CodedError("deadlineExceeded", text);
  console.error(text);
}

/** Returns false if there is no such rollout. */
async function resume({ channel }: Server, target: string, options: VerbOptions): Promise<boolean> {
  try {
    printEffects(await applyChanges(channel, operationOfVerb("resume", target, options)));
    return true;
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
    return false;
  }
}

/** Stores the decisions on the patches that the command has written. */
export function decideOnPatches(options: ConnectOptions & Pick<Decisions, "now">): Promise<void> {
  return withState(options, async (state, channel) => {
    const patches = listWrittenPatches(subjectsOf(options));
    for (const cluster of await listClusters(state)) {
      await decideOnRollouts(
        { state, channel },
        cluster,
        { now: options.now, acceptDowntime: subjectsOf(options).accepted ?? [] },
        // An operation names a deleted patch only if the history has the deletion.
        ({ kind }) => kind === "config" ? patches : [],
      );
    }
  });
}
