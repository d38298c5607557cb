// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps a deleted cluster's secrets and other outputs until its last machine has left, because
 * resetting a machine needs the cluster's credentials. A cluster that is detached loses them at
 * once, so that the server cannot reset its machines.
 *
 * @module
 */

import { derived, many } from "../../lib/cosi/inputs.ts";
import { type Destroy, type Wait, wait } from "../../lib/cosi/plan.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { isDetaching } from "../../resources/cluster/adoption.ts";
import type { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";

/** An input of a controller whose primary is a Cluster: the number of machines in that cluster. */
export const MACHINES_LEFT = derived(
  { machines: many(ClusterMachine, LABEL_CLUSTER) },
  ({ machines }) => machines.length,
);

/** The plan for a cluster that is being deleted; `undefined` for any other cluster. */
export function planRelease(
  cluster: Resource<typeof Cluster>,
  machinesLeft: number,
): Wait | Destroy | undefined {
  if (cluster.metadata.phase === "running") return undefined;
  if (isDetaching(cluster.metadata)) return { kind: "destroy", reason: "the cluster is detached" };
  return machinesLeft > 0
    ? wait(
      ClusterReason.DeletingDependents(
        machinesLeft === 1 ? "1 machine" : `${machinesLeft} machines`,
      ),
    )
    : { kind: "destroy", reason: "the cluster has no machines left" };
}
