// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports the rollouts of the clusters that a sync has written. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { RolloutBlocker_Kind as Blocker } from "../../../proto/gen/batuta/progress_pb.ts";
import type { ChangeSet } from "../../../resources/templates/change_set.ts";
import { progressFrames, type Server } from "../answers.ts";
import { firstFrame } from "../live_view.ts";

/**
 * Says which clusters match their templates, and which are still changing.
 *
 * @param waitMs How long to wait for all rollouts to complete; absent to only report them.
 * @throws CodedError after that time, or if an unchanged cluster has failed to follow its template.
 */
export async function reportRollouts(
  server: Server,
  sets: readonly Pick<ChangeSet, "cluster" | "isInSync">[],
  waitMs: number | undefined,
): Promise<void> {
  const untilMs = Date.now() + (waitMs ?? 0);
  const failures: string[] = [];
  for (const { cluster, isInSync } of sets) {
    if (!isInSync && waitMs === undefined) continue;
    const { blockers } = await firstFrame(
      progressFrames(server, cluster),
      ({ blockers }) => blockers.length === 0 || Date.now() >= untilMs,
    );
    const [first] = blockers;
    const isCurrent = blockers.every(({ kind }) => kind !== Blocker.RECONCILE);
    if (first !== undefined && (waitMs !== undefined || isCurrent && first.isFailure)) {
      failures.push(`cluster "${cluster}": ${oneLine(first.message)}`);
      continue;
    }
    if (isInSync) console.log(`cluster ${cluster} matches its template`);
    else console.log(`cluster ${cluster} is ready`);
    if (first === undefined) continue;
    console.error(`batuta: the rollout of cluster ${cluster} continues: ${oneLine(first.message)}`);
  }
  if (failures.length === 0) return;
  throw new CodedError(
    waitMs === undefined ? "failedPrecondition" : "deadlineExceeded",
    `The templates are stored, but not rolled out: ${failures.join("; ")}`,
  );
}
