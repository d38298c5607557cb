// SPDX-License-Identifier: AGPL-3.0-or-later

/** Remembers the workloads whose last ready replica a drain has let go, until they have one again. @module */

import { create } from "@bufbuild/protobuf";
import { type DownWorkload, DownWorkloadSchema } from "../../../proto/gen/batuta/drain_pb.ts";
import { nameOf } from "./evictions.ts";
import { type DrainFacts, isInPlace } from "./facts.ts";
import type { ClusterPods, Replica } from "./replicas.ts";
import { countReady, isCrashLooping } from "./tracking.ts";

const MAX_WORKLOADS = 100;

/** @param isLeaving Whether a drain evicts a pod now, or has allowed its node to go down. */
export function trackDownWorkloads(
  { stored, cluster, requests, nowMs }: DrainFacts,
  isLeaving: (pod: Replica) => boolean,
): DownWorkload[] {
  const known = stored?.downWorkloads ?? [];
  if (typeof cluster !== "object") return known;
  const nodes = new Map(known.map(({ name, node }) => [name, node]));
  for (const [name, pods] of cluster.replicas) {
    if (!pods.some(isLeaving)) continue;
    const ready = pods.filter((pod) => pod.isReady && !isCrashLooping(pod, { nowMs }));
    if (ready[0] && ready.every(isLeaving)) nodes.set(name, ready[0].node);
  }
  const drained = new Set(requests.filter((each) => !isInPlace(each)).map(({ node }) => node));
  return [...nodes].flatMap(([name, node]) => {
    const pods = cluster.replicas.get(name) ?? [];
    const isWanted = pods.length > 0 || Boolean(cluster.desired.get(name)?.replicas);
    if (drained.has(node)) return create(DownWorkloadSchema, { name, node });
    if (!isWanted || countReady(pods, { nowMs }) > 0) return [];
    const sinceMs = isAway(node, cluster)
      ? 0
      : known.find((each) => each.name === name)?.sinceMs || nowMs;
    return create(DownWorkloadSchema, { name, node, sinceMs, message: describePod(pods[0]) });
  }).slice(0, MAX_WORKLOADS);
}

function isAway(node: string, { nodes }: ClusterPods): boolean {
  return nodes.some((each) => each.name === node && (each.isUnschedulable || !each.isReady));
}

/** Without the message of the error, which changes with every attempt. */
function describePod(pod: Replica | undefined): string {
  if (pod === undefined) return "it has no pod";
  const state = pod.node === "" ? "Pending" : "not ready";
  return `pod ${nameOf(pod)} is ${state}${pod.reason && ` (${pod.reason})`}`;
}
