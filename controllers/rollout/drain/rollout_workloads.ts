// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps the list of the workloads that a rollout protects. @module */

import type { RolloutWorkloads, TrackedWorkload } from "../../../proto/gen/batuta/drain_pb.ts";
import { byNeedForRoom, isExempt, takeBaseline } from "./baseline.ts";
import type { RolloutContext } from "./facts.ts";
import { advanceFailure, withoutInterruptedDiagnosis } from "./failures.ts";
import { countReady, isCrashLooping, trackWorkload } from "./tracking.ts";

/** The inputs, in addition to the cluster. */
export interface WorkloadSources {
  readonly stored: readonly RolloutWorkloads[];
  /** The UIDs of the pods that the last pass has decided to evict. */
  readonly evicting: readonly string[];
  readonly exempt: readonly string[];
  /** The nodes that are cordoned for a reboot. They count as room. */
  readonly rebooting: ReadonlySet<string>;
}

/** Whether both belong to the same rollout. */
export function hasSameKeys(
  left: { readonly keys: readonly string[] },
  right: { readonly keys: readonly string[] },
): boolean {
  return left.keys.join() === right.keys.join();
}

/** The present records by name. New and redeployed workloads are added once they are ready. */
export function updateWorkloads(
  { stored, evicting, exempt, rebooting }: WorkloadSources,
  context: RolloutContext,
): Map<string, TrackedWorkload> {
  const { cluster } = context;
  const records = new Map(listStored(stored, context).map((record) => [record.name, record]));
  const unknown = [...cluster.replicas]
    .filter(([name, pods]) =>
      !pods.some(({ revision }) => revision === records.get(name)?.revision)
    );
  const nodes = cluster.nodes.map((node) =>
    rebooting.has(node.name) ? { ...node, isReady: true, isUnschedulable: false } : node
  );
  // A crash loop is recorded too, because the first run of its replacements would look healthy.
  const replicas = new Map(unknown.map(([name, pods]) => [
    name,
    pods.map((pod) => isCrashLooping(pod, context) ? { ...pod, isReady: true } : pod),
  ]));
  for (const fresh of takeBaseline({ ...cluster, nodes, replicas }, replicas.keys())) {
    const { pin, isReplicated, isSpread, expectedReady, wanted } = records.get(fresh.name) ??
      withReplicaCount(fresh, context);
    records.set(fresh.name, { ...fresh, pin, isReplicated, isSpread, expectedReady, wanted });
  }
  const tracked = records.values().filter(({ name }) => !isExempt(name, exempt)).map(
    (before): TrackedWorkload => {
      const pods = cluster.replicas.get(before.name) ?? [];
      const resumed = withoutInterruptedDiagnosis(
        { record: before, pods },
        evicting,
        context.nowMs,
      );
      const record = trackWorkload({ record: resumed, pods }, context);
      const isDeleted = pods.length === 0 && record.expectedReady === 0;
      return {
        ...record,
        failure: isDeleted ? undefined : advanceFailure({ record, pods }, context),
      };
    },
  );
  const podsOf = ({ name }: TrackedWorkload) => cluster.replicas.get(name) ?? [];
  const ordered = [...tracked].sort((left, right) => byNeedForRoom(podsOf(left), podsOf(right)));
  return new Map(ordered.map((record) => [record.name, record]));
}

/** The patch of another machine may have broken a replica before this rollout's first drain. */
function withReplicaCount(
  record: TrackedWorkload,
  context: RolloutContext,
): TrackedWorkload {
  const pods = context.cluster.replicas.get(record.name) ?? [];
  const ready = countReady(pods, context);
  const hasBroken = ready > 0 && pods.some((pod) => {
    const changedMs = context.changed.get(pod.node)?.sinceMs ?? Infinity;
    const ranThroughChange = pod.createdMs < changedMs && pod.revision === record.revision;
    const fails = !pod.isReady || isCrashLooping(pod, context);
    return ranThroughChange && fails && pod.readyChangedMs >= changedMs;
  });
  return hasBroken
    ? { ...record, isReplicated: true, isSpread: true }
    : { ...record, isReplicated: ready > 1 };
}

/** A second patch that joins an unfinished one must not take a replica that the first had to keep. */
function listStored(
  stored: readonly RolloutWorkloads[],
  context: RolloutContext,
): TrackedWorkload[] {
  const own = stored.find((each) => hasSameKeys(each, context));
  if (own !== undefined) return own.workloads;
  const joined = stored.findLast(({ keys }) => keys.every((key) => context.keys.includes(key)));
  return (joined?.workloads ?? [])
    .filter(({ name }) => context.cluster.replicas.get(name)?.some(({ isReady }) => isReady))
    .map((record) => ({ ...record, isVerified: false, testPod: "", failure: undefined }));
}
