// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster delete`. @module */

import { sh } from "../../../lib/base/shell.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { withState } from "../connect.ts";
import { deleteChange } from "../plan/change_set.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { readTimeout } from "../usage.ts";
import { getCluster } from "./list.ts";
import { followProgress } from "./progress.ts";
import type { WaitOptions } from "../wait_options.ts";

/** Deletes a cluster and follows its machines. A deletion that has started is only followed. */
export async function runClusterDelete(
  word: string,
  options: ReviewOptions & WaitOptions,
): Promise<void> {
  const timeoutMs = readTimeout(options.timeout);
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, word);
    if ((await findResource(state, Cluster, id))?.metadata.phase === "running") {
      const confirmation = { question: `Delete cluster ${id}?`, name: id, alwaysAsks: true };
      const changes = [deleteChange(refOf(Cluster, id))];
      if (!await reviewAndApply(channel, changes, confirmation, options)) return;
    }
    if (!options.wait || options.dryRun) {
      return console.log(
        `cluster ${id} is being deleted; to follow it, run "${sh`batuta ctl cluster status ${id}`}"`,
      );
    }
    await followProgress({ state, channel }, id, { state: "deleted" }, timeoutMs);
    console.log(`cluster ${id} is deleted`);
  });
}
