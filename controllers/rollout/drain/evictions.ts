// SPDX-License-Identifier: AGPL-3.0-or-later

/** Evicts pods, and describes the evictions that were refused. @module */

import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import type { KubernetesPod } from "../../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";

/** Evictions in flight; each may wait for an admission webhook. */
const PARALLEL_EVICTIONS = 8;

/** An eviction that was refused. */
export interface Refusal {
  readonly pod: KubernetesPod;
  readonly budget: string;
  readonly reason: string;
}

/** Evicts each pod once. A refused eviction does not prevent the others. */
export async function evictPods(
  kubernetes: Pick<KubernetesApi, "evict">,
  cluster: KubernetesTarget,
  pods: readonly KubernetesPod[],
  signal: AbortSignal,
): Promise<Refusal[]> {
  const running = pods.filter(({ isTerminating }) => !isTerminating);
  const refusals: Refusal[] = [];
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
      if (eviction.kind === "blocked") refusals.push({ pod, ...eviction });
    }
  }
  return refusals;
}

/** The reason for evictions that were refused. */
export function describeRefusals(refusals: readonly Refusal[]): Reason {
  const blocked = refusals.map(({ pod, budget, reason }) =>
    `${nameOf(pod)} (${budget === "" ? reason : `PodDisruptionBudget "${budget}"`})`
  );
  const message = `eviction is blocked for ${listedNames(blocked)}`;
  return refusals.some(({ budget }) => budget !== "")
    ? RemovalReason.DrainBlockedByPDB(message)
    : RemovalReason.EvictionRefused(message);
}

/** `NAMESPACE/NAME`. */
export function nameOf({ namespace, name }: KubernetesPod): string {
  return `${namespace}/${name}`;
}
