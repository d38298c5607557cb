// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the nodes of a cluster, and the pods that a drain concerns. @module */

import {
  BUDGETS,
  DEPLOYMENTS,
  type ListedController,
  type ListedVolume,
  type PlacementObjects,
  readPlacementObjects,
  REPLICA_SETS,
  STATEFUL_SETS,
} from "../../../adapters/kubernetes/cluster_objects.ts";
import {
  type ListObjects,
  noneIfNotFound,
  readCollection,
} from "../../../adapters/kubernetes/collections.ts";
import type { ListedPod } from "../../../adapters/kubernetes/listed_pod.ts";
import type { KubernetesPod, Tree } from "../../../adapters/kubernetes/objects.ts";
import { codeOf } from "../../../lib/base/errors.ts";

/** A pod that runs until it is deleted, and that its controller then replaces. */
export type Replica = ListedPod & {
  /** It is ready, but an earlier drain is about to evict it, so `isReady` is false. */
  readonly isDueForEviction?: boolean;
};

/** What the controller of a workload asks for. */
type Desired =
  & Pick<ListedController, "replicas" | "minReadyMs" | "isOrdered">
  & Partial<Pick<ListedController, "hasStandbys" | "references">>;

/** A ConfigMap or a Secret without which a pod cannot start. */
export interface MissingObject {
  /** `KIND NAMESPACE/NAME`. */
  readonly name: string;
  /** Why it cannot be read. Without an error, it does not exist. */
  readonly error?: string | undefined;
}

/** A cluster at one moment. */
export interface ClusterPods extends PlacementObjects {
  /** By workload, without terminating pods. */
  readonly replicas: ReadonlyMap<string, readonly Replica[]>;
  /** The workloads that have a terminating pod, with the end of the last grace period. */
  readonly terminating: ReadonlyMap<string, number>;
  /** The nodes that have the server's PreferNoSchedule taint. */
  readonly tainted: ReadonlySet<string>;
  readonly budgets: readonly Tree[];
  /** By workload, without those whose controller does not say. */
  readonly desired: ReadonlyMap<string, Desired>;
  /** By workload, why its scale subresource could not be read. */
  readonly scaleErrors?: ReadonlyMap<string, string>;
  /** By workload, an object that its pods require and that is not known to exist. */
  readonly missing?: ReadonlyMap<string, MissingObject>;
}

/** Reads a cluster; its pods only if they are not given. */
export async function readClusterPods(
  list: ListObjects,
  given?: readonly ListedPod[],
): Promise<ClusterPods> {
  const budgets = await readCollection(list, BUDGETS).catch(noneIfNotFound);
  const objects = await readPlacementObjects(list, given);
  const { nodes, pods, volumes, listed } = objects;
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
  const deadlines = listed.filter(({ isTerminating }) => isTerminating).map((
    { workload, deletionMs },
  ) => [workload, deletionMs] as const);
  return {
    ...objects,
    budgets,
    replicas: Map.groupBy(replicas, ({ workload }) => workload),
    terminating: new Map(deadlines.sort(([, left], [, right]) => left - right)),
    desired,
    tainted: new Set(nodes.filter(({ awaitsDrain }) => awaitsDrain).map(({ name }) => name)),
  };
}

/** Deployments, StatefulSets, and the ReplicaSets of any other owner, by workload. */
async function readDesired(
  list: ListObjects,
  pods: readonly ListedPod[],
): Promise<Map<string, Desired>> {
  const desired = new Map<string, Desired>();
  const hasOtherOwner = ({ owners, workload }: ListedPod): boolean =>
    owners.includes("ReplicaSet") && !desired.has(workload);
  for (const collection of [DEPLOYMENTS, STATEFUL_SETS, REPLICA_SETS]) {
    // Most ReplicaSets belong to Deployments, and their list is long.
    if (collection === REPLICA_SETS && !pods.some(hasOtherOwner)) continue;
    // A user's kubeconfig may lack the permission. The counts are then unknown.
    const controllers = await readCollection(list, collection)
      .catch((error) => codeOf(error) === "permissionDenied" ? [] : noneIfNotFound(error));
    for (const own of controllers.filter(({ workload }) => !desired.has(workload))) {
      const other = desired.get(own.workload);
      desired.set(own.workload, other ? { ...own, replicas: own.replicas + other.replicas } : own);
    }
  }
  return desired;
}

/** How many replicas a workload wants, or else has had. It is 0 until its controller answers. */
export function countWanted(name: string, cluster: ClusterPods, known = 0): number {
  const { desired, replicas, scaleErrors } = cluster;
  const present = scaleErrors?.has(name) ? 0 : replicas.get(name)?.length ?? 0;
  return desired.get(name)?.replicas ?? (known || present);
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
  pods: readonly ListedPod[],
  volumes: readonly ListedVolume[],
): Set<ListedPod> {
  const uses = pods.filter(({ claims }) => claims.length > 0).flatMap((pod) =>
    pod.claims.map((claim) => ({ pod, claim: `${pod.namespace}/${claim}` }))
  );
  const byClaim = Map.groupBy(uses, ({ claim }) => claim);
  return new Set(volumes.flatMap(({ claim, isForOneNode }) => {
    const users = byClaim.get(claim) ?? [];
    return isForOneNode && users.length > 1 ? users.map(({ pod }) => pod) : [];
  }));
}
