// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts which members keep the keys of a deleted cluster, because no machine set has them. @module */

import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineIdentity } from "../../../resources/cluster/cluster_machine.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { changesToTypes, counted, type Effect, type PreviewContext } from "./context.ts";

/** The Nodes that were joined by hand, or that a user has given up after a restore of the server. */
export function predictForeignNodes(context: PreviewContext): Effect[] {
  const { before, after } = context;
  const deleted = changesToTypes(context, Cluster).filter(({ ref }) => !after.peek(ref));
  return deleted.flatMap(({ ref }) => {
    const own = new Set(
      listResources(before, ClusterMachineIdentity, { [LABEL_CLUSTER]: ref.id })
        .map(({ spec }) => spec.nodename),
    );
    const names = (peekResource(before, KubernetesStatus, ref.id)?.spec.nodes ?? [])
      .map(({ nodename }) => nodename).filter((name) => !own.has(name)).sort();
    const texts = [
      names.length > 0 &&
      `Leaves the data and keys of ${ref.id} on ${counted(names, "Node")} that no machine set ` +
        `has: ${names.join(", ")}. Erase such disks yourself.`,
      peekResource(before, RestoreCheck, ref.id)?.spec.nodes?.isListed === false &&
      `${ref.id} has not listed its Nodes since the server was restored. A disconnected machine ` +
        "that joined after the backup keeps the cluster's data and keys.",
    ];
    return texts.flatMap((text) => text ? { ref, text } : []);
  });
}
