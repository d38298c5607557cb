// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports the rollouts of the clusters that a sync has written. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { oneLine } from "../../../lib/base/words.ts";
import type { ChangeSet } from "../../../resources/templates/change_set.ts";
import type { Server } from "../answers.ts";
import { findLastingStop, followRollout, isCurrent } from "../rollout/follow.ts";

/**
 * Says which clusters match their templates, and which are still changing.
 *
 * @param waitMs How long to wait for all rollouts to complete; absent to only report them.
 * @throws CodedError after that time, or if a cluster has failed to follow its template.
 */
export async function reportRollouts(
  server: Server,
  sets: readonly Pick<ChangeSet, "cluster" | "isInSync">[],
  waitMs: number | undefined,
): Promise<void> {
  const untilMs = Date.now() + (waitMs ?? 0);
  const failures: string[] = [];
  let isLate = false;
  for (const { cluster, isInSync } of sets) {
    if (!isInSync && waitMs === undefined) continue;
    const { view: progress, cause } = await followRollout(server, cluster, {
      untilMs,
      isReached: ({ blockers }) => blockers.length === 0,
      findStop: findLastingStop,
    }, waitMs === undefined ? () => {} : undefined);
    const [first] = progress.blockers;
    if (first !== undefined && (waitMs !== undefined || isCurrent(progress) && first.isFailure)) {
      failures.push(`cluster "${cluster}": ${cause || oneLine(first.message)}`);
      isLate ||= waitMs !== undefined && cause === "";
      continue;
    }
    console.log(`cluster ${cluster} ${isInSync ? "matches its template" : "is ready"}`);
    if (first === undefined) continue;
    console.error(`batuta: the rollout of cluster ${cluster} continues: ${oneLine(first.message)}`);
  }
  if (failures.length === 0) return;
  throw new CodedError(
    isLate ? "deadlineExceeded" : "failedPrecondition",
    `The templates are stored, but not rolled out: ${failures.join("; ")}`,
  );
}
