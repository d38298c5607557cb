// SPDX-License-Identifier: AGPL-3.0-or-later

/** `--now` of the commands that start a rollout: `rollout resume --now` right after their write. @module */

import { CodedError } from "../../../lib/base/errors.ts";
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
  if (names.size === 0) {
    const advice = `if it waits, run "${ctl("rollout", "resume", cluster, "--now")}"`;
    const text = `The change is stored, but has no rollout in cluster "${cluster}"; ${advice}`;
    if (outcome !== "reached") throw new CodedError("deadlineExceeded", text);
    console.error(text);
  }
  for (const name of names) {
    printEffects(
      await applyChanges(
        server.channel,
        operationOfVerb("resume", `${cluster}/${name}`, { now: true }),
      ),
    );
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
        ({ changes }) => changes.flatMap(({ id }) => patches.includes(id) ? id : []),
      );
    }
  });
}
