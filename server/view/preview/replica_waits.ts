// SPDX-License-Identifier: AGPL-3.0-or-later

/** Estimates how long the drains of a rollout wait for replicas. @module */

import {
  type DrainRequest,
  isInPlace,
  type Workload,
} from "../../../controllers/rollout/drain/facts.ts";
import { recordDrainedWorkloads } from "../../../controllers/rollout/drain/forecast.ts";
import type { ClusterPods, Replica } from "../../../controllers/rollout/drain/replicas.ts";
import { isMovable } from "../../../controllers/rollout/drain/rule.ts";
import { STAYS_READY_MS } from "../../../controllers/safety/timers.ts";
import { finish } from "../../../lib/base/steps.ts";
import type { TrackedWorkload } from "../../../proto/gen/batuta/drain_pb.ts";

/** The assumed time for a taint or a cordon, an eviction and the scheduler, in ms. */
const EVICTION_MS = 5_000;

/** Pods that are created closer together may become ready at the same probe, in ms. */
const DIFFERENT_AGE_MS = 10_000;

/** A later readiness more likely follows an outage or a kubelet restart than the pod's start, in ms. */
const USUAL_START_MS = 150_000;

/** The drains whose waits are estimated. */
interface Drains extends Pick<DrainRequest, "kind"> {
  readonly nodes: ReadonlySet<string>;
  readonly exempt: readonly string[];
}

/** @param atOnce How many nodes reboot in parallel. */
export function estimateReplicaWaitMs(
  cluster: ClusterPods,
  drains: Drains,
  atOnce: number,
  records: readonly TrackedWorkload[] = finish(recordDrainedWorkloads({ ...drains, cluster })),
): number {
  if (cluster.nodes.length < 2) return 0;
  const workloads = records.map((record): Workload => ({
    record,
    pods: (cluster.replicas.get(record.name) ?? []).filter(({ node, isReady }) =>
      isReady && drains.nodes.has(node)
    ),
  }));
  const moving = workloads.flatMap((each) => {
    const ms = replacementMsOf(each, cluster);
    return each.pods.filter((pod) => isMovable(pod, each, drains)).map(({ node }) => ({
      node,
      ms,
    }));
  });
  // Each node waits for its slowest replacement.
  const allNodesMs = Map.groupBy(moving, ({ node }) => node).values()
    .reduce((sum, pods) => sum + Math.max(...pods.map(({ ms }) => ms)), 0);
  if (!isInPlace(drains)) return allNodesMs / Math.min(atOnce, drains.nodes.size);
  // The replicas leave the canary, and one of each workload goes back.
  const moves = drains.kind === "canary" ? Math.min(2, drains.nodes.size) : 0;
  // The last replica of a workload waits until a probe on a changed node would have failed.
  const detectionMs = workloads.filter(({ record, pods }) => record.isSpread && pods.length > 1)
    .reduce((most, { pods }) => Math.max(most, pods[0]?.detectionMs ?? 0), 0);
  return Math.max(moves * allNodesMs / drains.nodes.size, detectionMs);
}

/** The fastest replica counts, because a pod that has recovered from an outage looks like a slow one. */
function replacementMsOf({ record }: Workload, { replicas }: ClusterPods): number {
  const ready = replicas.get(record.name)?.filter(({ isReady }) => isReady) ?? [];
  const knownMs = haveRecoveredTogether(ready) ? [] : ready.flatMap(knownStartMsOf);
  const startsMs = knownMs.length > 0 ? knownMs : ready.map(assumeStartMs);
  return EVICTION_MS + Math.min(...startsMs) + STAYS_READY_MS;
}

/** Replicas of different ages that became ready at one time have waited for a dependency. */
function haveRecoveredTogether(replicas: readonly Replica[]): boolean {
  const spanOf = (times: readonly number[]): number => Math.max(...times) - Math.min(...times);
  const createdMs = spanOf(replicas.map((pod) => pod.createdMs));
  const readyMs = spanOf(replicas.map((pod) => pod.readyChangedMs));
  return createdMs >= DIFFERENT_AGE_MS && readyMs < createdMs / 4;
}

function knownStartMsOf(pod: Replica): number[] {
  const observedMs = pod.readyChangedMs - pod.createdMs;
  const isKnown = observedMs >= 0 && observedMs <= Math.max(pod.declaredStartMs, USUAL_START_MS);
  return isKnown ? [Math.min(observedMs, pod.startMs)] : [];
}

/** A startup probe gives only an upper limit. */
function assumeStartMs({ declaredStartMs }: Replica): number {
  return declaredStartMs / 2;
}
