// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads `explain` from a server process. @module */

import { ask } from "../../cli/ctl/answers.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import type { Obstacle } from "../../proto/gen/batuta/view_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import type { ServerProcess } from "../support/server_process.ts";

/** The output of `explain`, without the problems that are only symptoms. */
export interface Diagnosis {
  readonly causes: readonly Obstacle[];
  readonly text: string;
}

/** Explains one cluster, or the whole server. */
async function explain({ channel }: ServerProcess, cluster?: string): Promise<Diagnosis> {
  const updates = ask(
    channel,
    cluster === undefined
      ? { case: "problems", value: true }
      : { case: "explain", value: { refs: [refOf(Cluster, cluster)], isBrief: true } },
  );
  const [{ obstacles = [], text = "" } = {}] = (await Array.fromAsync(updates))
    .flatMap((each) => each.case === "explanation" ? each.value : []);
  return { causes: obstacles.filter(({ causedBy }) => causedBy === ""), text };
}

/** Waits for a diagnosis, and throws with the last one if it does not come. */
export async function untilExplained(
  server: ServerProcess,
  cluster: string | undefined,
  isExpected: (causes: Diagnosis["causes"]) => boolean,
): Promise<Diagnosis> {
  const deadline = AbortSignal.timeout(DEADLINE_MS);
  for (;; await systemClock.sleep(2_000)) {
    const diagnosis = await explain(server, cluster);
    if (isExpected(diagnosis.causes)) return diagnosis;
    if (deadline.aborted) throw new Error(`Unexpected diagnosis:\n${diagnosis.text}`);
  }
}
