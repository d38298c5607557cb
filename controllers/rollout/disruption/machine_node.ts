// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the Kubernetes node of a machine, and whether its drain still holds. @module */

import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { LABEL_CACHED_MACHINE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import type { Labelled, TypesOf } from "../../../lib/cosi/inputs.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { MachineDisruptionSpec } from "../../../proto/gen/batuta/disruption_pb.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import type { DrainPort, NodeReference } from "./drain.ts";
import type { Reader } from "../../../lib/cosi/reader.ts";
import type { Condition } from "../../safety/evidence/condition.ts";
import { isBeingRemoved } from "../../../resources/cluster/node_removal.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { TalosNodename } from "../../../resources/talos_cache/cluster.ts";

/** The node of a machine. */
export interface MachineNode extends NodeReference {
  /** The machine leaves, and one that stays has the same node name and now owns the Node. */
  readonly isShared?: boolean;
}

type NodeReader = Reader<
  | typeof Cluster
  | typeof ClusterMachine
  | typeof ClusterMachineIdentity
  | typeof Machine
  | typeof MachineSetNode
  | typeof TalosNodename
  | typeof ClusterBootstrapStatus
  | TypesOf<typeof KUBERNETES_TARGET_INPUTS>
>;

/** Absent if the machine has no node name, or its cluster has no Kubernetes. */
export async function findMachineNode(
  { metadata: { id, labels } }: Labelled,
  reader: NodeReader,
): Promise<MachineNode | undefined> {
  const clusterId = labels[LABEL_CLUSTER] ?? "";
  const name = await findNodeName(id, reader);
  const cluster = await findKubernetes(clusterId, reader);
  if (!name || cluster === undefined) return undefined;
  const isLeaving = await isStaying(id, reader) === false &&
    (await reader.find(Cluster, clusterId))?.metadata.phase === "running";
  return { cluster, name, isShared: isLeaving && await isNameKept(name, clusterId, reader) };
}

async function findKubernetes(
  id: string,
  reader: NodeReader,
): Promise<KubernetesTarget | undefined> {
  const bootstrap = await reader.find(ClusterBootstrapStatus, id);
  return bootstrap?.spec.bootstrapped === false
    ? undefined
    : await findKubernetesTarget(id, reader);
}

/**
 * Why a connected machine without a node name must not leave. Its kubelet can register although its
 * Talos API never answers, so it has no Node only if every Node belongs to another machine.
 */
export async function whyNodeMayExist(
  kubernetes: Pick<DrainPort, "listNodes">,
  { metadata: { id, labels } }: Labelled,
  reader: NodeReader,
  signal: AbortSignal,
): Promise<Reason | undefined> {
  const clusterId = labels[LABEL_CLUSTER] ?? "";
  const cluster = await findKubernetes(clusterId, reader);
  if (cluster === undefined || !(await reader.find(Machine, id))?.spec.connected) return undefined;
  const refuse = (doubt: string) =>
    RemovalReason.RemovalBlocked(
      `the machine has not reported its node name, and ${doubt}: restart the machine, or wipe it ` +
        `without a drain with "${sh`batuta ctl machine release ${id}`}"`,
    );
  const nodes = await kubernetes.listNodes(cluster, { signal }).catch((error) => {
    if (codeOf(error) === undefined || signal.aborted) throw error;
  });
  if (!nodes) return refuse("the Kubernetes API does not list the Nodes");
  const ofCluster = { labels: { [LABEL_CLUSTER]: clusterId } };
  const names = new Set(
    (await reader.list(ClusterMachineIdentity, ofCluster))
      .filter(({ metadata }) => metadata.id !== id).map(({ spec }) => spec.nodename),
  );
  const others = new Set(
    (await reader.list(ClusterMachine, ofCluster)).map(({ metadata }) => metadata.id),
  );
  others.delete(id);
  const unclaimed = nodes.filter(({ name, machineUuid }) =>
    !names.has(name) && !others.has(machineUuid)
  )
    .map(({ name }) => name);
  return unclaimed.length === 0 ? undefined : refuse(`it may run Node ${listedNames(unclaimed)}`);
}

/** No identity is recorded for a deleted ClusterMachine, whose machine may boot only afterwards. */
async function findNodeName(id: string, reader: NodeReader): Promise<string | undefined> {
  const recorded = (await reader.find(ClusterMachineIdentity, id))?.spec.nodename;
  if (recorded || (await reader.find(ClusterMachine, id))?.metadata.phase !== "tearingDown") {
    return recorded;
  }
  // Without an identity, no Lease can show that it is dead, so its drain would be awaited for ever.
  if (!(await reader.find(Machine, id))?.spec.connected) return undefined;
  const labels = { [LABEL_CACHED_MACHINE]: id };
  return (await reader.list(TalosNodename, { labels }))[0]?.spec.nodename;
}

/** Whether a machine that stays in the cluster has this node name. */
async function isNameKept(
  nodename: string,
  cluster: string,
  reader: NodeReader,
): Promise<boolean> {
  const labels = { [LABEL_CLUSTER]: cluster };
  for (const { metadata, spec } of await reader.list(ClusterMachineIdentity, { labels })) {
    if (spec.nodename === nodename && await isStaying(metadata.id, reader)) return true;
  }
  return false;
}

/** Whether a machine stays in its cluster; absent if it is in none. */
export async function isStaying(id: string, reader: NodeReader): Promise<boolean | undefined> {
  const member = (await reader.find(ClusterMachine, id))?.metadata;
  return member && !isBeingRemoved(member, (await reader.find(MachineSetNode, id))?.metadata);
}

/** Whether a drain still holds; `kept` also if the node was not drained. */
export type Cordon = "kept" | "lifted" | "unknown";

/** Reads the cordon of a drained node. */
export async function readCordon(
  kubernetes: Pick<DrainPort, "listNodes">,
  node: MachineNode | undefined,
  { isDrained, hadNoNode, isUncordonedEarly }: Partial<MachineDisruptionSpec>,
  signal: AbortSignal,
): Promise<Cordon> {
  if (node === undefined || node.isShared) return "kept";
  if (isUncordonedEarly) return "lifted";
  if (!isDrained) return "kept";
  try {
    const nodes = await kubernetes.listNodes(node.cluster, { signal, name: node.name });
    const found = nodes.find(({ name }) => name === node.name);
    return found && (hadNoNode || !found.isUnschedulable) ? "lifted" : "kept";
  } catch (error) {
    if (codeOf(error) === undefined || signal.aborted) throw error;
    return hadNoNode ? "lifted" : "unknown";
  }
}

/** Why a drain that has ended, or was waived, permits no call now. */
export function whyDrainIsVoid(
  { wasBroken }: MachineDisruptionSpec,
  condition: Condition["kind"],
  cordon: Cordon,
): Reason | undefined {
  if (cordon === "lifted") {
    return RemovalReason.DrainingNode("the node was uncordoned or is new, and is drained first");
  }
  if (condition === "broken") return undefined;
  if (cordon === "unknown") return DisruptionReason.CordonUnknown();
  return wasBroken
    ? RemovalReason.DrainingNode("the machine has recovered, and is drained first")
    : undefined;
}
