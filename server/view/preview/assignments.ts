// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells users that a changed host name pattern or address pool leaves their machines alone. @module */

import { isDeepStrictEqual } from "node:util";
import { refOf } from "../../../lib/cosi/resource.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { variableSourcesOf } from "../../../resources/config/machine_assignment.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  changesToTypes,
  type Effect,
  metadataBeforeAndAfter,
  type PreviewContext,
} from "./context.ts";

/** The changes that edit a pattern or a pool of an existing cluster or machine set. */
function changedVariableSources(context: PreviewContext) {
  return changesToTypes(context, Cluster, MachineSet).flatMap(({ ref, index }) => {
    const [before, after] = metadataBeforeAndAfter(context, ref);
    if (!after || isDeepStrictEqual(variableSourcesOf(before), variableSourcesOf(after))) return [];
    const cluster = ref.type === Cluster.type ? ref.id : after.labels[LABEL_CLUSTER] ?? "";
    return { id: ref.id, cluster, index };
  });
}

/** One note for each such change. */
export function predictAssignmentEffects(context: PreviewContext): Effect[] {
  return changedVariableSources(context).map(({ id, cluster }) => ({
    ref: refOf(Cluster, cluster),
    weight: Weight.NOTHING,
    text: `Changes the host name pattern or an address pool of ${id}: ` +
      "its machines keep the names and addresses that they have.",
  }));
}
