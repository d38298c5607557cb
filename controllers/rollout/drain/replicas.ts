// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the nodes of a cluster, and the pods that a drain concerns. @module */

import {
  asText,
  asTree,
  asTrees,
  isEvictedByDrain,
  type KubernetesPod,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import {
  isRolloutTaint,
  type Placement,
  type PlacementPod,
  readPlacement,
  readPlacementPod,
} from "../../../adapters/kubernetes/placement_objects.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import { type Desired, type ListObjects, readDesired } from "./desired_replicas.ts";

/** A pod that runs until it is deleted, and that its controller then replaces. */
export interface Replica extends PlacementPod {
  /** The API version of its controller. */
  readonly apiVersion: string;
  /** The `minReadySeconds` of its controller, in ms. */
  readonly minReadyMs: number;
  /** When it last became ready or unready, by its node's clock. */
  readonly readyChangedMs: number;
  /** How long it took to become ready, or may take according to its probes. */
  readonly startMs: number;
  /** How long it may take according to its probes. */
  readonly declaredStartMs: number;
  /** How long its readiness probe needs to notice a failure. */
  readonly detectionMs: number;
  readonly hasRestarted: boolean;
  /** For how long a container ran before its last restart; infinite if that is unknown. */
  readonly lastRunMs: number;
  /** When the last of its running containers started; else 0. */
  readonly runningSinceMs: number;
  /**
   * Such as `CrashLoopBackOff`; empty if its containers run. It is `ContainerCreating` whenever the
   * pod only waits for an image or a volume, also if it has init containers.
   */
  readonly reason: string;
  /** The reason with its message. */
  readonly error: string;
  /** It has an emptyDir or a hostPath, or is marked as not safe to evict. */
  readonly hasLocalData: boolean;
  /** Pod affinity or a ReadWriteOnce volume ties it to the node of another pod. */
  readonly sharesNode: boolean;
}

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

/** A pod that became ready later than this after its start has recovered from a failure, in ms. */
const MAX_START_MS = 10 * 60_000;

const MAX_ERROR_LENGTH = 240;

export async function readClusterPods(list: ListObjects): Promise<ClusterPods> {
  const budgets = await listOptional(list, "/apis/policy/v1/poddisruptionbudgets");
  const listed = new Map<string, readonly Tree[]>();
  const { nodes, pods } = await readPlacement(async (path) =>
    listed.getOrInsert(path, await list(path))
  );
  const desired = await readDesired(list, pods);
  const objectsOf = (kind: string): readonly Tree[] => listed.get(`/api/v1/${kind}`) ?? [];
  const objects = new Map(objectsOf("pods").map((pod) => [valueAt(pod, "metadata", "uid"), pod]));
  const readyNodes = new Set(nodes.filter(({ isReady }) => isReady).map(({ name }) => name));
  const sharing = findSharedVolumeUsers(pods, objectsOf("persistentvolumes"));
  const replicas = pods.flatMap((pod): Replica | [] => {
    const object = objects.get(pod.uid);
    if (object === undefined || !isReplica(pod, object)) return [];
    return {
      ...pod,
      apiVersion: asText(
        asTrees(valueAt(object, "metadata", "ownerReferences")).find(({ controller }) => controller)
          ?.apiVersion,
      ),
      minReadyMs: desired.get(pod.workload)?.minReadyMs ?? 0,
      ...readTimes(object),
      ...readError(object),
      isReady: pod.isReady && readyNodes.has(pod.node),
      hasLocalData: hasLocalData(object),
      sharesNode: sharing.has(pod) || hasHostAffinity(object),
    };
  });
  const terminating = objectsOf("pods").flatMap((pod) => {
    const deadline = valueAt(pod, "metadata", "deletionTimestamp");
    return deadline ? [[readPlacementPod(pod).workload, timeOf(deadline)] as const] : [];
  });
  const tainted = objectsOf("nodes").filter((node) =>
    asTrees(valueAt(node, "spec", "taints")).some(isRolloutTaint)
  );
  return {
    nodes,
    pods,
    budgets,
    replicas: Map.groupBy(replicas, ({ workload }) => workload),
    terminating: new Map(terminating.sort(([, left], [, right]) => left - right)),
    desired,
    tainted: new Set(tainted.map((node) => asText(valueAt(node, "metadata", "name")))),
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

async function listOptional(list: ListObjects, path: string): Promise<readonly Tree[]> {
  try {
    return await list(path);
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
    return [];
  }
}

function isReplica(pod: PlacementPod, { spec }: Tree): boolean {
  const isFinite = pod.owners.includes("Job") ||
    (valueAt(spec, "restartPolicy") ?? "Always") !== "Always";
  return isEvictedByDrain(pod) && !pod.workload.startsWith("Pod ") && !isFinite;
}

function timeOf(value: unknown): number {
  return Date.parse(asText(value)) || 0;
}

function conditionOf(status: unknown, type: string): Tree {
  return asTrees(valueAt(status, "conditions")).find((each) => each.type === type) ?? {};
}

function readTimes(
  { metadata, spec, status }: Tree,
): Pick<Replica, "readyChangedMs" | "startMs" | "declaredStartMs" | "detectionMs"> {
  const readyChangedMs = timeOf(conditionOf(status, "Ready").lastTransitionTime);
  const observedMs = readyChangedMs -
    timeOf(valueAt(status, "startTime") ?? valueAt(metadata, "creationTimestamp"));
  const containers = asTrees(valueAt(spec, "containers"));
  const declaredStartMs = Math.max(
    0,
    ...containers.map(({ startupProbe, readinessProbe }) =>
      delayMsOf(startupProbe) + failureMsOf(startupProbe) + delayMsOf(readinessProbe)
    ),
  );
  return {
    readyChangedMs,
    startMs: Math.max(observedMs < MAX_START_MS ? observedMs : 0, declaredStartMs),
    declaredStartMs,
    detectionMs: Math.max(
      0,
      ...containers.map(({ readinessProbe }) => failureMsOf(readinessProbe)),
    ),
  };
}

function delayMsOf(probe: unknown): number {
  return 1_000 * (Number(valueAt(probe, "initialDelaySeconds")) || 0);
}

function failureMsOf(probe: unknown): number {
  if (!probe) return 0;
  const { periodSeconds = 10, failureThreshold = 3, timeoutSeconds = 1 } = asTree(probe);
  const intervalSeconds = Math.max(Number(periodSeconds), Number(timeoutSeconds));
  return 1_000 * (intervalSeconds * Number(failureThreshold) + Number(timeoutSeconds)) || 0;
}

function readError(
  { spec, status }: Tree,
): Pick<Replica, "reason" | "error" | "hasRestarted" | "lastRunMs" | "runningSinceMs"> {
  const containers = ["initContainerStatuses", "containerStatuses"].flatMap((key) =>
    asTrees(valueAt(status, key))
  );
  const causes = [
    conditionOf(status, "PodScheduled"),
    ...containers.map(({ state }) => asTree(valueAt(state, "waiting"))),
    // The message of an exit is the application's own output, which may have secrets.
    ...containers.map(({ state }): Tree => ({ reason: valueAt(state, "terminated", "reason") })),
  ].filter(({ reason }) => reason && reason !== "Completed");
  // The kubelet reports PodInitializing both while it pulls, and while an init container works.
  const cause = causes.find(({ reason }) => reason !== "PodInitializing") ??
    (causes.length > 0 && !runsInitContainer(spec, status)
      ? { reason: "ContainerCreating" }
      : causes[0]);
  return {
    reason: asText(cause?.reason),
    error: [cause?.reason, cause?.message].map(asText).filter(Boolean).join(": ").slice(
      0,
      MAX_ERROR_LENGTH,
    ),
    hasRestarted: containers.some(({ restartCount }) => Number(restartCount) > 0),
    lastRunMs: Math.min(...containers.map(lastRunMsOf)),
    runningSinceMs: Math.max(
      0,
      ...containers.map(({ state }) => timeOf(valueAt(state, "running", "startedAt"))),
    ),
  };
}

/** A sidecar that has started holds up no other container. */
function runsInitContainer(spec: unknown, status: unknown): boolean {
  const sidecars = asTrees(valueAt(spec, "initContainers"))
    .filter(({ restartPolicy }) => restartPolicy === "Always").map(({ name }) => name);
  return asTrees(valueAt(status, "initContainerStatuses")).some(({ name, state, started }) =>
    valueAt(state, "running") && !(started && sidecars.includes(name))
  );
}

function lastRunMsOf({ lastState }: Tree): number {
  const { startedAt, finishedAt } = asTree(valueAt(lastState, "terminated"));
  const ms = Date.parse(asText(finishedAt)) - Date.parse(asText(startedAt));
  return ms >= 0 ? ms : Infinity;
}

function hasLocalData({ metadata, spec }: Tree): boolean {
  return valueAt(metadata, "annotations", "cluster-autoscaler.kubernetes.io/safe-to-evict") ===
      "false" ||
    asTrees(valueAt(spec, "volumes")).some(({ emptyDir, hostPath }) => emptyDir ?? hostPath);
}

function hasHostAffinity({ spec }: Tree): boolean {
  return asTrees(
    valueAt(spec, "affinity", "podAffinity", "requiredDuringSchedulingIgnoredDuringExecution"),
  )
    .some(({ topologyKey }) => topologyKey === "kubernetes.io/hostname");
}

/** The scheduler would put their replacements on another node, which cannot attach the volume. */
function findSharedVolumeUsers(
  pods: readonly PlacementPod[],
  volumes: readonly Tree[],
): Set<PlacementPod> {
  const uses = pods.flatMap((pod) =>
    pod.claims.map((claim) => ({ pod, claim: `${pod.namespace}/${claim}` }))
  );
  const byClaim = Map.groupBy(uses, ({ claim }) => claim);
  return new Set(volumes.flatMap(({ spec }) => {
    const { namespace, name } = asTree(valueAt(spec, "claimRef"));
    const users = byClaim.get(`${namespace}/${name}`) ?? [];
    const isForOneNode = !String(valueAt(spec, "accessModes")).includes("Many");
    return isForOneNode && users.length > 1 ? users.map(({ pod }) => pod) : [];
  }));
}
