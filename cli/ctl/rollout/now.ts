// SPDX-License-Identifier: AGPL-3.0-or-later

/** `--now` of the commands that start a rollout: `rollout resume --now` right after their write. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { ctl } from "../../../lib/base/shell.ts";
import type { Operation } from "../../../proto/gen/batuta/progress_pb.ts";
import type { Server } from "../answers.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { applyChanges } from "../plan/change_set.ts";
import { followRollout, isCurrent } from "./follow.ts";
import { subjectsOf } from "./subjects.ts";
import { operationOfVerb, printEffects } from "./verb_request.ts";
import { listClusters, listWrittenPatches } from "./wait.ts";

/** The server records the rollout of a write within this time. */
const RECORDING_MS = 120_000;

/** Lets rollouts pass the maintenance windows. `namesOf` names the wanted ones of an operation. */
export async function startNow(
  server: Server,
  cluster: string,
  namesOf: (operation: Operation) => string[],
): Promise<void> {
  const goal = { untilMs: Date.now() + RECORDING_MS, isReached: isCurrent };
  const { outcome, progress } = await followRollout(server, cluster, goal, () => {});
  const names = new Set(
    progress.operations.filter(({ phase }) => phase !== "watching").flatMap(namesOf),
  );
  const results = await Array.fromAsync(
    names,
    (name) => startRollout(server, `${cluster}/${name}`),
  );
  if (results.includes(true)) return;
  const advice = `if it waits, run "${ctl("rollout", "resume", cluster, "--now")}"`;
  const text = `The change is stored, but has no rollout in cluster "${cluster}"; ${advice}`;
  if (outcome !== "reached") throw new CodedError("deadlineExceeded", text);
  console.error(text);
}

/** Returns false if there is no such rollout. */
async function startRollout({ channel }: Server, target: string): Promise<boolean> {
  try {
    printEffects(await applyChanges(channel, operationOfVerb("resume", target, { now: true })));
    return true;
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
    return false;
  }
}

/** Starts the patches that the command has written. */
export function startPatchesNow(options: ConnectOptions): Promise<void> {
  return withState(options, async (state, channel) => {
    const patches = listWrittenPatches(subjectsOf(options));
    for (const cluster of await listClusters(state)) {
      await startNow(
        { state, channel },
        cluster,
        // An operation names a deleted patch only if the history has the deletion.
        ({ kind }) => kind === "config" ? patches : [],
      );
    }
  });
}
