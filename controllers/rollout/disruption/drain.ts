// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Empties a node that goes down: cordons it, lists its pods once, waits for the drain rule
 * (`../drain/rule.ts`), and then evicts the remaining pods until they are gone.
 *
 * Like `kubectl drain`, a drain waits only for the pods of the first list. A pod that tolerates the
 * cordon may be scheduled on the same node again, and its replacement must not keep the drain going.
 * The caller stores the UIDs of the first list, so that a restarted server continues the same drain.
 * A cordon that someone lifts stays lifted, so that the caller sees it and drains the new pods too.
 *
 * A strict drain evicts the storage pods only when the applications have terminated and their volumes
 * are detached, because an unmount hangs once its storage is gone. CSI controllers go last,
 * because only they can detach a volume.
 *
 * @module
 */

import { codeOf } from "../../../lib/base/errors.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { ATTACHMENTS, CLAIMS } from "../../../adapters/kubernetes/cluster_objects.ts";
import { listerOf, readCollection } from "../../../adapters/kubernetes/collections.ts";
import {
  isEvictedByDrain,
  type KubernetesPod,
  readPod,
} from "../../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { REPLACEMENT_MS } from "../../safety/timers.ts";
import { describeRefusals, evictPods, nameOf } from "../drain/evictions.ts";
import { isAttacher, isStorage } from "../drain/replicas.ts";

/** A node of a cluster. */
export interface NodeReference {
  readonly cluster: KubernetesTarget;
  readonly name: string;
}

/** The Kubernetes calls of a drain. */
export type DrainPort = Pick<
  KubernetesApi,
  | "setUnschedulable"
  | "listNodes"
  | "listLeavingPods"
  | "listPods"
  | "evict"
  | "list"
  | "listReduced"
>;

/** One drain of a node. */
export interface Drain {
  readonly node: NodeReference;
  readonly isStrict: boolean;
  /** No other node can take the pods, so a strict drain leaves those that refuse, and the storage. */
  readonly isOnlyNode: boolean;
  /** The drain timeout also cuts a pod's grace period short. */
  readonly endsOnTimeout?: boolean;
  readonly podSelector: string | undefined;
  /** The UIDs of the pods to wait for; absent until they are listed. */
  readonly pods: readonly string[] | undefined;
  /** Why the drain rule does not allow the evictions yet. It moves the replicas itself. */
  readonly wait?: Reason | undefined;
  readonly nowMs: number;
}

/** The result of one round of a drain. */
export interface DrainRound {
  /** The UIDs to store for the next round. */
  readonly pods: readonly string[];
  readonly isDone: boolean;
  readonly blocker?: Reason;
}

/** The highest priority of a user's PriorityClass, which Longhorn has. The system classes are above. */
const CRITICAL_PRIORITY = 1_000_000_000;

/** The drain timeout covers the last part of a grace period, and the whole of a usual one, in ms. */
const LONG_GRACE_MS = 60_000;

/** Cordons or uncordons a node. A node that does not exist is not an error. */
export async function setCordoned(
  kubernetes: Pick<DrainPort, "setUnschedulable">,
  { cluster, name }: NodeReference,
  isCordoned: boolean,
  signal: AbortSignal,
): Promise<void> {
  try {
    await kubernetes.setUnschedulable(cluster, name, isCordoned, { signal });
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
  }
}

/** Whether other pods may need this one in order to stop: it is critical, or part of the storage. */
function isInfrastructure(pod: KubernetesPod): boolean {
  return pod.priority >= CRITICAL_PRIORITY || isStorage(pod);
}

/** Makes the next calls of a drain. */
export async function drainRound(
  kubernetes: DrainPort,
  drain: Drain,
  signal: AbortSignal,
): Promise<DrainRound> {
  const { node, isStrict, podSelector } = drain;
  const isAlone = isStrict && drain.isOnlyNode;
  const list = () => kubernetes.listLeavingPods(node.cluster, node.name, { signal });
  if (drain.pods === undefined) await setCordoned(kubernetes, node, true, signal);
  const present = await list();
  const queries = podSelector === undefined ? [] : [parseSelector(podSelector)];
  const remaining = present.filter((pod) =>
    drain.pods?.includes(pod.uid) ??
      (labelsMatch(queries, pod.labels) && !(isAlone && isInfrastructure(pod)))
  );
  const pods = remaining.map(({ uid }) => uid);
  if (drain.wait !== undefined) return { pods, isDone: false, blocker: drain.wait };
  if (drain.pods === undefined && pods.length > 0) return { pods, isDone: false };

  const applications = remaining.filter((pod) => !isStrict || !isInfrastructure(pod));
  if (isStrict && applications.length === 0) {
    const volumes = await listUnusedAttachments(
      kubernetes,
      node,
      remaining.some(isStorage),
      signal,
    );
    if (volumes.length > 0) {
      return { pods, isDone: false, blocker: DisruptionReason.WaitingForVolumeDetach(volumes) };
    }
  }
  if (remaining.length === 0) return { pods, isDone: true };

  const due = [applications, remaining.filter((pod) => !isAttacher(pod))]
    .find(({ length }) => length > 0) ?? remaining;
  const held = await listHeldPods(kubernetes, drain, due, signal);
  const next = due.filter((pod) => !held.includes(pod));
  const refusals = await evictPods(kubernetes, node.cluster, next, signal);
  if (refusals.length > 0) {
    const isKept = (uid: string) => refusals.every(({ pod }) => pod.uid !== uid);
    return isAlone
      ? { pods: pods.filter(isKept), isDone: false }
      : { pods, isDone: false, blocker: describeRefusals(refusals) };
  }
  const left = (await list()).filter(({ uid }) => next.some((pod) => pod.uid === uid));
  if (left.length + held.length === 0) return { pods, isDone: false };
  const inGrace = left.filter(({ deletionMs }) => deletionMs - drain.nowMs > LONG_GRACE_MS);
  if (inGrace.length > 0 && !drain.endsOnTimeout) {
    const blocker = DisruptionReason.WaitingForGracePeriod(inGrace.map(nameOf));
    return { pods, isDone: false, blocker };
  }
  const message = left.length > 0
    ? `evicted pods have not terminated: ${listedNames(left.map(nameOf))}`
    : `critical pods wait until a new pod of their owner is ready: ${
      listedNames(held.map(nameOf))
    }`;
  return { pods, isDone: false, blocker: RemovalReason.DrainingNode(message) };
}

/**
 * The ready critical pods that must wait, because an owner loses one at a time. A replacement that
 * cannot be scheduled or does not become ready holds nothing up.
 */
async function listHeldPods(
  kubernetes: DrainPort,
  { node, nowMs }: Drain,
  due: readonly KubernetesPod[],
  signal: AbortSignal,
): Promise<KubernetesPod[]> {
  const serving = due.filter((pod) =>
    isInfrastructure(pod) && pod.controller !== "" && pod.isReady && !pod.isTerminating
  );
  const isStarting = (pod: KubernetesPod): boolean =>
    !pod.isReady && !pod.isUnschedulable && !pod.isTerminating && isEvictedByDrain(pod) &&
    Math.abs(nowMs - pod.createdMs) < REPLACEMENT_MS;
  const busy = new Set(
    due.filter(({ isTerminating }) => isTerminating).map(({ controller }) => controller),
  );
  for (const namespace of new Set(serving.map(({ namespace }) => namespace))) {
    const path = `/api/v1/namespaces/${encodeURIComponent(namespace)}/pods`;
    const pods = (await kubernetes.list(node.cluster, path, { signal })).map(readPod);
    for (const { controller } of pods.filter(isStarting)) busy.add(controller);
  }
  return [...Map.groupBy(serving, ({ controller }) => controller)]
    .flatMap(([owner, pods]) => busy.has(owner) ? pods : pods.slice(1));
}

/**
 * The PersistentVolumes that are attached to a node although none of its pods uses them.
 *
 * Kubernetes deletes a VolumeAttachment after the unmount. The rest is up to a CSI controller, which
 * the drain may have evicted, so it counts only while the node has storage pods to evict.
 */
async function listUnusedAttachments(
  kubernetes: DrainPort,
  { cluster, name }: NodeReference,
  hasStorage: boolean,
  signal: AbortSignal,
): Promise<string[]> {
  const list = listerOf(kubernetes, cluster, { signal });
  const attached = (await readCollection(list, ATTACHMENTS))
    .filter(({ node, volume, isDeleted }) => node === name && volume && (hasStorage || !isDeleted))
    .map(({ volume }) => volume);
  if (attached.length === 0) return [];

  const claims = (await kubernetes.listPods(cluster, name, { signal }))
    .filter(({ phase }) => phase !== "Succeeded" && phase !== "Failed")
    .flatMap(({ namespace, claims }) => claims.map((claim) => `${namespace}/${claim}`));
  if (claims.length === 0) return attached;
  const used = (await readCollection(list, CLAIMS)).filter(({ claim }) => claims.includes(claim))
    .map(({ volume }) => volume);
  return attached.filter((volume) => !used.includes(volume));
}
