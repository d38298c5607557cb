// SPDX-License-Identifier: AGPL-3.0-or-later

/** A cancellation either keeps its machine or is refused, whoever asks for it. @module */

import type { Metadata } from "../../lib/cosi/resource.ts";
import type { MachineSetNodeSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import {
  ANNOTATION_MAY_LEAVE,
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_SET,
} from "../labels.ts";
import { Link } from "../link/link.ts";
import { MachineRequest } from "../provider/machine_request.ts";
import { annotationField, type Rule, type StateLookups } from "../rules.ts";
import { Cluster } from "./cluster.ts";
import { ClusterMachine, ClusterMachineIdentity } from "./cluster_machine.ts";
import { MachineSet, MachineSetNode, NodeForceDestroyRequest } from "./machine_set.ts";
import { cancelsRemoval, wasFinalAtOnce } from "./node_removal.ts";
import { countedNodes, surplusOf } from "./set_allocation.ts";
import { sh } from "../../lib/base/shell.ts";

/** A rule for the updates of a MachineSetNode. */
export const checkCancellation: Rule<typeof MachineSetNodeSpecSchema> = (
  { metadata, stored },
  refuse,
  context,
) => {
  if (stored === undefined || metadata.phase !== "running") return;
  const isReplaced = ANNOTATION_REPLACE in metadata.annotations;
  if (cancelsRemoval(stored.metadata, metadata)) {
    const why = whyTooLate(stored.metadata, context);
    if (why !== undefined) return refuse("the removal", describeTooLate(why));
    if (isReplaced) {
      return refuse(annotationField(ANNOTATION_REPLACE), "would remove the machine again; omit it");
    }
  } else if (isReplaced || !(ANNOTATION_REPLACE in stored.metadata.annotations)) return;
  const { surplus, spare } = findSurplus(metadata, context);
  if (surplus <= 0 || spare !== undefined) return;
  refuse(
    "its machine set",
    `is full, and would remove a machine again; "${sh`batuta ctl machine wipe ${metadata.id} --cancel`}" also raises its size`,
  );
};

/** The surplus of a set that keeps this node, and the machine that has taken its place. Both stay. */
export function findSurplus(
  kept: Metadata,
  { find, list }: StateLookups,
): { readonly surplus: number; readonly spare?: string | undefined } {
  const set = find(MachineSet, kept.labels[LABEL_MACHINE_SET] ?? "");
  if (set === undefined) return { surplus: 0 };
  const nodes = list(MachineSetNode, { [LABEL_MACHINE_SET]: set.metadata.id })
    .map(({ metadata }) => metadata.id === kept.id ? kept : metadata);
  const spare = countedNodes(nodes).find(({ annotations }) =>
    annotations[ANNOTATION_REPLACES] === kept.id
  );
  return { surplus: surplusOf(set, nodes), spare: spare?.id };
}

/** The IDs of the nodes that are being removed, and can still stay. */
export function listCancelable(nodes: readonly Metadata[], lookups: StateLookups): Set<string> {
  return new Set(
    nodes.filter((node) => node.phase !== "running" && whyTooLate(node, lookups) === undefined)
      .map(({ id }) => id),
  );
}

/** Completes "the removal" with an answer of {@linkcode whyTooLate}. */
export function describeTooLate(why: string): string {
  return `can no longer be canceled, because ${why}; add it again when it has left`;
}

/** Why the machine of a MachineSetNode can no longer stay; absent if it can. */
export function whyTooLate(
  node: Metadata,
  { find, list, isLeaving }: StateLookups,
): string | undefined {
  const { id, labels, annotations } = node;
  const cluster = labels[LABEL_CLUSTER] ?? "";
  if (isLeaving(MachineSet, labels[LABEL_MACHINE_SET] ?? "") || isLeaving(Cluster, cluster)) {
    return "its machine set is being deleted";
  }
  if (find(NodeForceDestroyRequest, id) !== undefined) return "the machine was released";
  if (wasFinalAtOnce(node)) {
    return "it began under a release before 0.4.0, which made a removal final at its start";
  }
  if (ANNOTATION_MAY_LEAVE in annotations || isLeaving(ClusterMachine, id) || isLeaving(Link, id)) {
    return "the machine is already leaving etcd or being wiped";
  }
  const request = find(Link, id)?.metadata.labels[LABEL_MACHINE_REQUEST];
  if (request !== undefined && isLeaving(MachineRequest, request)) {
    return `its machine request "${request}" is being deleted`;
  }
  const name = find(ClusterMachineIdentity, id)?.spec.nodename;
  const successor = name &&
    list(ClusterMachineIdentity, { [LABEL_CLUSTER]: cluster }).find((other) =>
      other.spec.nodename === name && other.metadata.id !== id &&
      find(MachineSetNode, other.metadata.id)?.metadata.phase === "running"
    );
  return successor
    ? `machine ${successor.metadata.id} has taken over its node name "${name}"`
    : undefined;
}
