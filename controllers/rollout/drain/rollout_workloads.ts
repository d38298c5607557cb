// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps the list of the workloads that a rollout protects. @module */

import type { Steps } from "../../../lib/base/steps.ts";
import type { TrackedWorkload } from "../../../proto/gen/batuta/drain_pb.ts";
import { isAmong, takeBaselineInSteps } from "./baseline.ts";
import type { DrainFacts, DrainRequest, RolloutContext, RolloutNodes } from "./facts.ts";
import { advanceFailure, withoutInterruptedDiagnosis } from "./failures.ts";
import { unpack } from "./stored_workloads.ts";
import { countReady, isCrashLooping, isSettled, trackWorkload } from "./tracking.ts";

const ATTEMPTS = ["patchAttempt", "upgradeAttempt", "drainAttempt"] as const;

/** Whether both belong to the same rollout. */
export function hasSameKeys(
  left: { readonly keys: readonly string[] },
  right: { readonly keys: readonly string[] },
): boolean {
  return left.keys.join() === right.keys.join();
}

/** The nodes that a rollout drains now or later. It records only the workloads that they run. */
export function listOwnNodes(
  rollout: RolloutNodes,
  requests: readonly DrainRequest[],
): Set<string> {
  const own = requests.filter((request) => hasSameKeys(request, rollout));
  return new Set([...rollout.pending, ...own.map(({ node }) => node)]);
}

/** The workloads whose downtime a user has accepted for a rollout. */
export function listAccepted(rollout: RolloutNodes, requests: readonly DrainRequest[]): string[] {
  return requests.flatMap((request) => hasSameKeys(request, rollout) && request.accepted || []);
}

/** The stored records. A retry ends the failures, but keeps what was known before the first change. */
export function readRecords(
  { stored, attempts }: DrainFacts,
  rollout: Pick<RolloutNodes, "keys">,
): Map<string, TrackedWorkload> | undefined {
  const own = stored?.rollouts.find((each) => hasSameKeys(each, rollout));
  if (own === undefined) return undefined;
  const records = unpack(own);
  if (ATTEMPTS.every((key) => own[key] === attempts[key])) return records;
  const cleared = { failure: undefined, wasRecreated: false, awaitedPod: "", testPod: "" };
  for (const [name, record] of records) records.set(name, { ...record, ...cleared });
  return records;
}

/**
 * The present records by name. New and redeployed workloads are added once they are ready.
 *
 * @param rebooting The nodes that are cordoned for a reboot. They count as room.
 */
export function* updateWorkloads(
  facts: DrainFacts,
  rebooting: ReadonlySet<string>,
  context: RolloutContext,
): Steps<Map<string, TrackedWorkload>> {
  const { cluster, nowMs } = context;
  const records = readRecords(facts, context) ?? inheritRecords(facts, context);
  const own = listOwnNodes(context, facts.requests);
  const unknown = [...cluster.replicas].filter(([name, pods]) => {
    const known = records.get(name)?.revision;
    return known === undefined
      ? pods.some(({ node }) => own.has(node))
      : !pods.some(({ revision }) => revision === known);
  });
  const nodes = cluster.nodes.map((node) =>
    rebooting.has(node.name) ? { ...node, isReady: true, isUnschedulable: false } : node
  );
  // A crash loop is recorded too, because the first run of its replacements would look healthy.
  const replicas = new Map(unknown.map(([name, pods]) => [
    name,
    pods.map((pod) => isCrashLooping(pod, context) ? { ...pod, isReady: true } : pod),
  ]));
  for (
    const fresh of yield* takeBaselineInSteps({ ...cluster, nodes, replicas }, replicas.keys())
  ) {
    const { pin, isReplicated, isSpread, expectedReady, wanted } = records.get(fresh.name) ??
      withReplicaCount(fresh, context);
    records.set(fresh.name, {
      ...fresh,
      pin,
      isReplicated,
      isSpread,
      expectedReady,
      wanted,
    });
  }
  const unprotected = [...facts.exempt, ...listAccepted(context, facts.requests)];
  for (const [name, before] of records) {
    const pods = cluster.replicas.get(name) ?? [];
    if (isAmong(name, unprotected)) records.delete(name);
    else if (!isSettled({ record: before, pods }, context)) {
      const evicting = facts.stored?.evictions ?? [];
      const resumed = withoutInterruptedDiagnosis({ record: before, pods }, evicting, nowMs);
      const record = trackWorkload({ record: resumed, pods }, context);
      const isDeleted = pods.length === 0 && record.expectedReady === 0;
      const failure = isDeleted ? undefined : advanceFailure({ record, pods }, context);
      records.set(name, { ...record, failure });
    }
  }
  return records;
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
function inheritRecords(facts: DrainFacts, context: RolloutContext): Map<string, TrackedWorkload> {
  const joined = facts.stored?.rollouts.findLast(({ keys }) =>
    keys.every((key) => context.keys.includes(key))
  );
  const running = [...joined && readRecords(facts, joined) || []]
    .filter(([name]) => context.cluster.replicas.get(name)?.some(({ isReady }) => isReady));
  const cleared = { isVerified: false, testPod: "", failure: undefined };
  return new Map(running.map(([name, record]) => [name, { ...record, ...cleared }]));
}
