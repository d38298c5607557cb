// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the nodes of a cluster, and the pods that a drain concerns. @module */

import {
  BUDGETS,
  type ListedVolume,
  readPlacementObjects,
} from "../../../adapters/kubernetes/cluster_objects.ts";
import {
  type ListObjects,
  noneIfNotFound,
  readCollection,
} from "../../../adapters/kubernetes/collections.ts";
import type { ListedPod } from "../../../adapters/kubernetes/listed_pod.ts";
import type { KubernetesPod, Tree } from "../../../adapters/kubernetes/objects.ts";
import type { Placement, PlacementPod } from "../../../adapters/kubernetes/placement_objects.ts";
import { type Desired, readDesired } from "./desired_replicas.ts";

/** A pod that runs until it is deleted, and that its controller then replaces. */
export type Replica = ListedPod;

/** A cluster at one moment. */
export interface ClusterPods extends Placement {
  /** By workload, without terminating pods. */
  readonly replicas: ReadonlyMap<string, readonly Replica[]>;
  /** The workloads that have a terminating pod, with the end of the last grace period. */
  readonly terminating: ReadonlyMap<string, number>;
  /** The nodes that have the server's PreferNoSchedule taint. */
  readonly tainted: ReadonlySet<string>;
  readonly budgets: readonly Tree[];
  /** By workload, without those whose controller does not say. */
  readonly desired: ReadonlyMap<string, Desired>;
}

export async function readClusterPods(list: ListObjects): Promise<ClusterPods> {
  const budgets = await readCollection(list, BUDGETS).catch(noneIfNotFound);
  const { nodes, pods, volumes, terminating } = await readPlacementObjects(list);
  const desired = await readDesired(list, pods);
  const readyNodes = new Set(nodes.filter(({ isReady }) => isReady).map(({ name }) => name));
  const sharing = findSharedVolumeUsers(pods, volumes);
  const replicas = pods.filter(({ isReplica }) => isReplica).map((pod): Replica => {
    const minReadyMs = desired.get(pod.workload)?.minReadyMs ?? 0;
    const isReady = pod.isReady && readyNodes.has(pod.node);
    const sharesNode = pod.sharesNode || sharing.has(pod);
    const isAsListed = minReadyMs === 0 && isReady === pod.isReady && sharesNode === pod.sharesNode;
    return isAsListed ? pod : { ...pod, minReadyMs, isReady, sharesNode };
  });
  const deadlines = terminating.map(({ workload, deadlineMs }) => [workload, deadlineMs] as const);
  return {
    nodes,
    pods,
    budgets,
    replicas: Map.groupBy(replicas, ({ workload }) => workload),
    terminating: new Map(deadlines.sort(([, left], [, right]) => left - right)),
    desired,
    tainted: new Set(nodes.filter(({ awaitsDrain }) => awaitsDrain).map(({ name }) => name)),
  };
}

/** Whether a pod is a CSI controller, which detaches volumes. */
export function isAttacher({ images }: KubernetesPod): boolean {
  return images.some((image) => /(?:csi|external)-attacher/.test(image));
}

/** Whether a pod is part of a storage system. */
export function isStorage(pod: KubernetesPod): boolean {
  return "longhorn.io/component" in pod.labels || (pod.labels.app ?? "").startsWith("rook-ceph-") ||
    isAttacher(pod);
}

/** Whether the eviction of a replica erases no data, and makes no database switch over. */
export function isStateless({ owners, claims, hasLocalData }: Replica): boolean {
  return owners.includes("ReplicaSet") && claims.length === 0 && !hasLocalData;
}

/** The scheduler would put their replacements on another node, which cannot attach the volume. */
function findSharedVolumeUsers(
  pods: readonly PlacementPod[],
  volumes: readonly ListedVolume[],
): Set<PlacementPod> {
  const uses = pods.filter(({ claims }) => claims.length > 0).flatMap((pod) =>
    pod.claims.map((claim) => ({ pod, claim: `${pod.namespace}/${claim}` }))
  );
  const byClaim = Map.groupBy(uses, ({ claim }) => claim);
  return new Set(volumes.flatMap(({ claim, isForOneNode }) => {
    const users = byClaim.get(claim) ?? [];
    return isForOneNode && users.length > 1 ? users.map(({ pod }) => pod) : [];
  }));
}
