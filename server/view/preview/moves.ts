// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts the moves of workers between machine sets. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isMove } from "../../../resources/cluster/node_move_rules.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { changesToTypes, counted, type Effect, type PreviewContext } from "./context.ts";

/** Puts the moved machines into their new sets in the overlay, so that their other effects follow. */
export function predictMoves(context: PreviewContext): Effect[] {
  const { before, after } = context;
  const moved = changesToTypes(context, MachineSetNode).flatMap(({ ref }) => {
    const [from, to] = [before.peek(ref)?.metadata, after.peek(ref)?.metadata];
    // A machine that is deleted and created again is wiped in between.
    const isKept = from?.created?.seconds === to?.created?.seconds &&
      from?.created?.nanos === to?.created?.nanos;
    return to !== undefined && isKept && isMove(from, to) ? [to] : [];
  });
  for (const { id, labels: { [LABEL_MACHINE_SET]: set = "" } } of moved) {
    for (const type of [ClusterMachine, ClusterMachineStatus]) {
      const stored = after.peek(refOf(type, id));
      if (stored === undefined) continue;
      const labels = { ...stored.metadata.labels, [LABEL_MACHINE_SET]: set };
      after.put(new RawResource({ ...stored.metadata, labels }, stored.protoSpec));
    }
  }
  return [...Map.groupBy(moved, ({ labels }) => labels[LABEL_MACHINE_SET] ?? "")].map(
    ([set, nodes]) => {
      const target = before.peek(refOf(MachineSet, set)) ? set : `the new machine set ${set}`;
      return {
        ref: refOf(Cluster, nodes[0]?.labels[LABEL_CLUSTER] ?? ""),
        machines: nodes.map(({ id }) => id),
        weight: Weight.NOTHING,
        text: `Moves ${counted(nodes)} to ${target}, without a wipe.`,
      };
    },
  );
}
