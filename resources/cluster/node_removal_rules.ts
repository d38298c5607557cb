// SPDX-License-Identifier: AGPL-3.0-or-later

/** Refuses to cancel the removal of a machine that can no longer stay. @module */

import type { Metadata } from "../../lib/cosi/resource.ts";
import type { MachineSetNodeSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_REQUEST, LABEL_MACHINE_SET } from "../labels.ts";
import { Link } from "../link/link.ts";
import { MachineRequest } from "../provider/machine_request.ts";
import type { Rule, RuleContext } from "../rules.ts";
import { Cluster } from "./cluster.ts";
import { ClusterMachine, ClusterMachineIdentity } from "./cluster_machine.ts";
import { MachineSet, MachineSetNode, NodeForceDestroyRequest } from "./machine_set.ts";
import { cancelsRemoval, isRemovalCancelable } from "./node_removal.ts";

/** A rule for the updates of a MachineSetNode. */
export const checkCancellation: Rule<typeof MachineSetNodeSpecSchema> = (
  { metadata, stored },
  refuse,
  context,
) => {
  if (stored === undefined || !cancelsRemoval(stored.metadata, metadata)) return;
  const why = whyTooLate(stored.metadata, context);
  if (why === undefined) return;
  refuse("the removal", `can no longer be canceled, because ${why}; add it again when it has left`);
};

function whyTooLate(node: Metadata, { find, list, isLeaving }: RuleContext): string | undefined {
  const { id, labels } = node;
  const cluster = labels[LABEL_CLUSTER] ?? "";
  if (isLeaving(MachineSet, labels[LABEL_MACHINE_SET] ?? "") || isLeaving(Cluster, cluster)) {
    return "its machine set is being deleted";
  }
  if (find(NodeForceDestroyRequest, id) !== undefined) return "the machine was released";
  if (!isRemovalCancelable(node) || isLeaving(ClusterMachine, id) || isLeaving(Link, id)) {
    return "the machine is already leaving etcd or being wiped";
  }
  const request = find(Link, id)?.metadata.labels[LABEL_MACHINE_REQUEST];
  if (request !== undefined && isLeaving(MachineRequest, request)) {
    return `its machine request "${request}" is being deleted`;
  }
  const name = find(ClusterMachineIdentity, id)?.spec.nodename;
  const successor = name &&
    list(ClusterMachineIdentity, { [LABEL_CLUSTER]: cluster }).find((other) =>
      other.spec.nodename === name &&
      find(MachineSetNode, other.metadata.id)?.metadata.phase === "running"
    );
  return successor
    ? `machine ${successor.metadata.id} has taken over its node name "${name}"`
    : undefined;
}
