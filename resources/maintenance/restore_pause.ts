// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lets only a verb end the pause of a restored server. A file without `pause` makes the same write
 * as a resume, so the verb also names the stored revision, which no earlier file can know.
 *
 * @module
 */

import { sh } from "../../lib/base/shell.ts";
import { instantMs, type Metadata } from "../../lib/cosi/resource.ts";
import type { ClusterMaintenanceSpecSchema } from "../../proto/gen/batuta/maintenance_pb.ts";
import { RestoreCheck } from "../backup/restore_check.ts";
import { Cluster } from "../cluster/cluster.ts";
import { isWrite, type Rule } from "../rules.ts";

/** The value of `pauseRevision`. A restore sets the version back, so the version alone can repeat. */
export function revisionOf({ version, updated }: Metadata): string {
  return `${version}-${instantMs(updated)}`;
}

/** Refuses to end that pause, or to give it an end time or an exception, without the stored revision. */
export const checkRestorePause: Rule<typeof ClusterMaintenanceSpecSchema> = (
  change,
  refuse,
  context,
) => {
  const { metadata: { id }, spec: { pause, pauseRevision }, stored } = change;
  if (stored?.spec.pause === undefined || stored.spec.pause.until !== undefined) return;
  if (context.find(RestoreCheck, id)?.spec.isResumed !== false) return;
  if (context.find(Cluster, id) === undefined || context.isLeaving(Cluster, id)) return;
  const { except } = stored.spec.pause;
  const isKept = pause !== undefined && pause.until === undefined &&
    pause.except.every((machine) => except.includes(machine));
  const isByVerb = pauseRevision === revisionOf(stored.metadata);
  if (isWrite(change) && (isKept || isByVerb)) return;
  refuse(
    "spec.pause",
    "holds the cluster because the server was restored from a backup; " +
      `review "${sh`batuta ctl explain ${id}`}", and run "${sh`batuta ctl rollout resume ${id}`}" first`,
  );
};
