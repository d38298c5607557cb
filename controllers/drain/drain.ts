// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Drains a node before a Talos upgrade or a removal: cordon the node, list its pods once, then evict
 * those pods until they are gone or the drain timeout expires.
 *
 * Like `kubectl drain`, a drain waits only for the pods of the first list. A pod that tolerates the
 * cordon may be scheduled on the same node again, and its replacement must not keep the drain going.
 * Callers store the UIDs of the first list, so that a restarted server continues the same drain.
 *
 * @module
 */

import { codeOf } from "../../base/errors.ts";
import type { Reason } from "../../base/reason.ts";
import { listedNames } from "../../base/words.ts";
import type { KubernetesApi } from "../../kubernetes/api.ts";
import type { KubernetesPod } from "../../kubernetes/objects.ts";
import type { KubernetesTarget } from "../../kubernetes/target.ts";
import { RemovalReason } from "../../resources/reasons/removal.ts";

/** A node of a cluster. */
export interface NodeReference {
  readonly cluster: KubernetesTarget;
  readonly name: string;
}

/** The Kubernetes calls of a drain. */
export type DrainPort = Pick<KubernetesApi, "setUnschedulable" | "listLeavingPods" | "evict">;

/** How long a drain may take, and what happens when pods remain after that time. */
export interface DrainPolicy {
  readonly timeoutMs: number;
  /** `block` keeps evicting and asks the user to act; `proceed` stops the pods with their node. */
  readonly onTimeout: "block" | "proceed";
}

/** Evictions in flight for one node; each may wait for an admission webhook. */
const PARALLEL_EVICTIONS = 8;

/** Decides whether an unfinished drain continues, blocks or proceeds after `elapsedMs`. */
export function drainVerdict(
  { timeoutMs, onTimeout }: DrainPolicy,
  elapsedMs: number,
): "continue" | DrainPolicy["onTimeout"] {
  return elapsedMs > timeoutMs ? onTimeout : "continue";
}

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

/** The pods of the first list that are still on the node. */
export function remainingPods(
  pods: readonly KubernetesPod[],
  firstUids: readonly string[],
): KubernetesPod[] {
  return pods.filter(({ uid }) => firstUids.includes(uid));
}

/** Formats pod names for a message. */
export function podNames(pods: readonly KubernetesPod[]): string {
  return listedNames(pods.map(({ namespace, name }) => `${namespace}/${name}`));
}

/** Evicts each pod once. A refused eviction does not prevent the others, and is named in the result. */
export async function evictPods(
  kubernetes: Pick<DrainPort, "evict">,
  { cluster }: NodeReference,
  pods: readonly KubernetesPod[],
  signal: AbortSignal,
): Promise<Reason | undefined> {
  const running = pods.filter(({ isTerminating }) => !isTerminating);
  const blocked: string[] = [];
  let hasBudget = false;
  for (let start = 0; start < running.length; start += PARALLEL_EVICTIONS) {
    const results = await Promise.allSettled(
      running.slice(start, start + PARALLEL_EVICTIONS).map(async (pod) => ({
        pod,
        eviction: await kubernetes.evict(cluster, pod, { signal }),
      })),
    );
    for (const result of results) {
      // No API server answers, so the remaining evictions would fail too.
      if (result.status === "rejected") throw result.reason;
      const { pod, eviction } = result.value;
      if (eviction.kind === "evicted") continue;
      hasBudget ||= eviction.budget !== "";
      const cause = eviction.budget === ""
        ? eviction.reason
        : `PodDisruptionBudget "${eviction.budget}"`;
      blocked.push(`${pod.namespace}/${pod.name} (${cause})`);
    }
  }
  if (blocked.length === 0) return undefined;
  const message = `eviction is blocked for ${listedNames(blocked)}`;
  return hasBudget
    ? RemovalReason.DrainBlockedByPDB(message)
    : RemovalReason.EvictionRefused(message);
}
