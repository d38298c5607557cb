// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts, from the pods of a cluster, which workloads the drains of a rollout stop for or take down. @module */

import { asText, valueAt } from "../../../adapters/kubernetes/objects.ts";
import { finish, type Steps } from "../../../lib/base/steps.ts";
import {
  type TrackedWorkload,
  TrackedWorkload_Pin as Pin,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { isAmong, takeBaselineInSteps } from "./baseline.ts";
import { type ClusterContext, type DrainRequest, isInPlace, type Workload } from "./facts.ts";
import { findKeptReplicas, listLaterMembers } from "./kept_replicas.ts";
import { listBlockingBudgets } from "./pod_budgets.ts";
import type { Replica } from "./replicas.ts";
import { isMovable } from "./rule.ts";
import { isStandby, looksLikeStandby } from "./standbys.ts";
import { countReady, isCrashLooping } from "./tracking.ts";

/** The drains of one rollout. */
export interface ForecastFacts extends ClusterContext, Pick<DrainRequest, "kind"> {
  readonly nodes: ReadonlySet<string>;
  readonly exempt: readonly string[];
}

/** Workloads are named as `KIND NAMESPACE/NAME`. */
export interface DrainForecast {
  /** The protected workloads that have a pod on the drained nodes. */
  readonly workloads: readonly Workload[];
  /** Those that hold a drain until they are repaired or their downtime is accepted, with the cause. */
  readonly atStake: ReadonlyMap<string, string>;
  /** Those of them whose unready replicas may be standbys. */
  readonly mayHaveStandbys: readonly string[];
  /** The others that lack a ready replica, so that a replacement may fail too. */
  readonly failing: readonly string[];
}

/** The records of the protected workloads that have a pod on the drained nodes. */
export function recordDrainedWorkloads(
  { cluster, nodes, exempt }: Pick<ForecastFacts, "cluster" | "nodes" | "exempt">,
): Steps<TrackedWorkload[]> {
  const names = [...cluster.replicas].flatMap(([name, pods]) =>
    pods.some(({ node }) => nodes.has(node)) && !isAmong(name, exempt) ? name : []
  );
  return takeBaselineInSteps(cluster, names);
}

export function forecastDrains(
  facts: ForecastFacts,
  records: readonly TrackedWorkload[] = finish(recordDrainedWorkloads(facts)),
): DrainForecast {
  const { cluster, nodes } = facts;
  const isDrained = ({ node }: { readonly node: string }): boolean => nodes.has(node);
  const workloads = records.map((record): Workload => {
    const pods = cluster.replicas.get(record.name) ?? [];
    return { record: { ...record, isReplicated: countReady(pods, facts) > 1 }, pods };
  });
  const [atStake, mayHaveStandbys, failing] = [
    new Map<string, string>(),
    [] as string[],
    [] as string[],
  ];
  for (const workload of workloads) {
    const { record: { name, wanted, isReplicated }, pods } = workload;
    const cause = findCause(workload, facts);
    const unready = pods.filter((pod) =>
      (!pod.isReady || isCrashLooping(pod, facts)) && !isStandby(pod, facts)
    );
    if (cause !== undefined) {
      atStake.set(name, cause);
      const isLeader = !isReplicated && wanted > 1 &&
        unready.some((pod) => looksLikeStandby(pod, facts));
      if (isLeader) mayHaveStandbys.push(name);
    } else if (
      isReplicated && (pods.length < wanted || unready.some((pod) => !pod.isUnschedulable))
    ) {
      failing.push(name);
    }
  }
  // A budget also holds the pods of Jobs, of exempt workloads, and of those without a ready replica.
  for (const pod of isInPlace(facts) ? [] : cluster.pods.filter(isDrained)) {
    const budgets = listBlockingBudgets(pod, cluster).map((each) =>
      asText(valueAt(each, "metadata", "name"))
    );
    if (budgets.length > 0 && !atStake.has(pod.workload)) {
      atStake.set(pod.workload, `PodDisruptionBudget ${budgets.join(" and ")}`);
    }
  }
  return { workloads, atStake, mayHaveStandbys, failing };
}

function findCause(workload: Workload, facts: ForecastFacts): string | undefined {
  const { record, pods } = workload;
  const drained = pods.filter(({ node, isReady }) => isReady && facts.nodes.has(node));
  const missing = facts.cluster.missing?.get(record.name);
  const isEvicted = (pod: Replica): boolean => !isInPlace(facts) || isMovable(pod, workload, facts);
  if (missing !== undefined && drained.some(isEvicted)) {
    return `cannot start again without the ${
      missing.error ? "unreadable" : "missing"
    } ${missing.name}`;
  }
  if (isInPlace(facts)) return undefined;
  const kept = findKeptReplicas(workload, facts);
  const held = kept?.pods.filter(({ node }) => facts.nodes.has(node)) ?? [];
  const unready = pods.filter((pod) => !pod.isReady && !isStandby(pod, facts));
  // A member whose volume leaves the cluster stays Pending.
  const stranded = facts.kind === "departure" && record.pin !== Pin.NONE ? drained : [];
  const later = stranded.filter((pod) =>
    listLaterMembers([pod], stranded.filter(({ node }) => node !== pod.node), facts).length > 0
  );
  const [member] = kept?.cause === "ordered" && held.length > 0
    ? held
    : [...listLaterMembers(held, unready, facts), ...later];
  if (member !== undefined) {
    return `${member.name} would not be created again while an earlier member is not ready`;
  }
  return held.length > 0 ? "only one ready replica" : undefined;
}
