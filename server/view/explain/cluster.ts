// SPDX-License-Identifier: AGPL-3.0-or-later

/** `ctl explain CLUSTER` without an API server, for simulations. @module */

import { WaitRegistry } from "../../../lib/cosi/engine/waits.ts";
import { type Ref, refOf } from "../../../lib/cosi/resource.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { FilteredView } from "../filtered_view.ts";
import { diagnose } from "./diagnosis.ts";
import { createReader, Explainer } from "./explain.ts";
import { causesOf } from "./problems.ts";
import type { ExplainReader } from "./walk.ts";

/** The reader of a caller who may read everything. */
export function readerOfAll(state: StateView, nowMs: number): ExplainReader {
  const visible: FilteredView = {
    has: () => true,
    look: (ref) => state.peek(ref) ?? "missing",
    peek: (ref) => state.peek(ref),
    snapshot: (...query) => state.snapshot(...query),
  };
  return createReader(state, visible, { waits: new WaitRegistry() }, nowMs);
}

/** The problems of a cluster and of other resources, for a caller who may read everything. */
export async function explainCluster(
  state: StateView,
  cluster: string,
  nowMs: number,
  others: readonly Ref[] = [],
): Promise<Obstacle[]> {
  const reader = readerOfAll(state, nowMs);
  const explainer = new Explainer(reader);
  const { trees } = await explainer.explainAll([refOf(Cluster, cluster)]);
  for (const ref of others) trees.push(await explainer.explain(ref));
  return (await diagnose(reader, causesOf({ text: cluster, because: trees }), Infinity)).obstacles;
}
