// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts which machines leave the server without a wipe. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { NodeForceDestroyRequest } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import { changesToTypes, counted, type Effect, type PreviewContext } from "./context.ts";

/** Machines that are unregistered or force-removed without a wipe. */
export function predictForcedRemovals(context: PreviewContext): Effect[] {
  const made = [
    ...changesToTypes(context, Link, Machine),
    ...changesToTypes(context, NodeForceDestroyRequest).filter(({ ref }) =>
      context.after.peek(ref)
    ),
  ];
  const clusterOf = (id: string) =>
    context.before.peek(refOf(ClusterMachine, id))?.metadata.labels[LABEL_CLUSTER];
  return [...Map.groupBy(new Set(made.map(({ ref }) => ref.id)), clusterOf)].map((
    [cluster, machines],
  ) =>
    cluster === undefined
      ? {
        ref: refOf(MachineStatus, machines[0] ?? ""),
        machines,
        weight: Weight.NOTHING,
        text: `Unregisters ${counted(machines)}; a running machine may join again.`,
      }
      : {
        ref: refOf(Cluster, cluster),
        machines,
        weight: Weight.DATA_LOSS,
        text: `Removes ${
          counted(machines)
        } from ${cluster} without waiting for a wipe: the cluster's secrets may stay on disk.`,
      }
  );
}
