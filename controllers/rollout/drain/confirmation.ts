// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The pods of a large cluster come from a cache, which may lag. So before a plan evicts a pod or
 * changes the state of a drain, the pods that it relies on are read from the API server, and the plan
 * is made again: those of the node, and the ready replicas of their workloads on other nodes.
 *
 * @module
 */

import { equals } from "@bufbuild/protobuf";
import { PODS } from "../../../adapters/kubernetes/cluster_objects.ts";
import { isSame, type ListObjects, mayLag } from "../../../adapters/kubernetes/collections.ts";
import { type ListedPod, readListedPod } from "../../../adapters/kubernetes/listed_pod.ts";
import type { FindObject } from "../../../adapters/kubernetes/node_workloads.ts";
import { limitConcurrency } from "../../../lib/base/concurrency_limit.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { nextTick } from "../../../lib/base/tick.ts";
import { finishInSlices } from "../../../lib/cosi/state/slices.ts";
import {
  type ClusterDrainStatusSpec,
  NodeDrain_State as State,
  NodeDrainSchema,
} from "../../../proto/gen/batuta/drain_pb.ts";
import type { DrainFacts } from "./facts.ts";
import { type DrainPlan, planDrainsInSteps } from "./cluster_plan.ts";
import { type ClusterPods, readClusterPods, type Replica } from "./replicas.ts";
import { withScales } from "./scales.ts";
import { findMissingObjects } from "./missing_objects.ts";

/** So many other ready replicas of a workload are read, and twice as many after each surprise. */
const SAMPLED_REPLICAS = 3;

const PARALLEL_READS = 8;

/** The reads of one cluster. */
export interface PodSource {
  readonly list: ListObjects;
  readonly find: FindObject;
  readonly signal?: AbortSignal;
}

/**
 * Reads the cluster. `plan` is absent if the pods were just listed, or cannot be.
 *
 * @param gather Reads the other facts. It runs after each call, as a pause may have begun.
 */
export async function gatherConfirmed<F extends DrainFacts>(
  source: PodSource,
  stored: ClusterDrainStatusSpec | undefined,
  gather: (cluster: ClusterPods | string) => Promise<F>,
): Promise<F & { readonly plan?: DrainPlan }> {
  const { list, find, signal } = source;
  try {
    const listed = await readClusterPods(list);
    const isCached = list.reduced !== undefined && mayLag(listed.listed);
    if (isCached) await nextTick();
    const missing = await findMissingObjects(listed, source);
    let cluster: ClusterPods = { ...listed, missing };
    // The names of the nodes, and the UIDs of the pods.
    const confirmed = new Set<string>();
    for (let sampled = SAMPLED_REPLICAS;;) {
      const unscaled = await gather(cluster);
      const scaled = await withScales(cluster, find, unscaled);
      const facts = scaled === cluster ? unscaled : await gather(scaled);
      if (!isCached) return facts;
      // A plan of many workloads takes long, so other work goes first.
      await nextTick();
      const plan = await finishInSlices(planDrainsInSteps(facts));
      const atStake = listNodesAtStake(facts.requests, stored, plan.spec, cluster);
      const nodes = atStake.difference(confirmed);
      const siblings = listSiblings(atStake, sampled, facts, cluster)
        .filter(({ node, uid }) => !confirmed.has(node) && !confirmed.has(uid));
      for (const key of [...nodes, ...siblings.map(({ uid }) => uid)]) confirmed.add(key);
      const pods = nodes.size + siblings.length === 0
        ? undefined
        : await readAgain(source, cluster.listed, nodes, siblings);
      if (pods === undefined) {
        const later = await gather(scaled);
        if (isSame(later.requests, facts.requests)) return { ...later, plan };
      } else {
        cluster = { ...await readClusterPods(list, pods), missing };
        sampled *= 2;
      }
    }
  } catch (error) {
    if (codeOf(error) === undefined || signal?.aborted) throw error;
    return await gather(formatError(error));
  }
}

/** All pods, with these nodes and pods as the API server has them; absent if none differs. */
async function readAgain(
  { list, find }: PodSource,
  cached: readonly ListedPod[],
  nodes: ReadonlySet<string>,
  pods: readonly Replica[],
): Promise<ListedPod[] | undefined> {
  const inTurn = limitConcurrency(PARALLEL_READS);
  const objects = await Promise.all([
    ...[...nodes].map((node) =>
      inTurn(() => list(`${PODS.path}?fieldSelector=spec.nodeName%3D${node}`))
    ),
    ...pods.map(({ namespace, name }) =>
      inTurn(() => find(`/api/v1/namespaces/${namespace}/pods/${name}`))
    ),
  ]);
  const read = objects.flatMap((each) => each ?? []).map(readListedPod);
  const fresh = new Map(read.map((pod) => [pod.uid, pod]));
  const uids = new Set([...pods, ...read].map(({ uid }) => uid));
  const isRead = ({ node, uid }: ListedPod): boolean => nodes.has(node) || uids.has(uid);
  const old = cached.filter(isRead);
  return old.length === fresh.size && old.every((pod) => isSame(pod, fresh.get(pod.uid)))
    ? undefined
    : [...cached.filter((pod) => !isRead(pod)), ...fresh.values()];
}

/** The ready replicas on which the workloads of these nodes rely, first those on unchanged nodes. */
function listSiblings(
  nodes: ReadonlySet<string>,
  sampled: number,
  { requests, rollouts }: DrainFacts,
  { pods, replicas }: ClusterPods,
): Replica[] {
  const draining = new Set(requests.map(({ node }) => node));
  const rankOf = ({ node }: Replica): number =>
    draining.has(node) ? 2 : Number(rollouts.some(({ changed }) => changed.has(node)));
  const own = new Set(pods.filter(({ node }) => nodes.has(node)).map(({ workload }) => workload));
  return [...own].flatMap((workload) =>
    (replicas.get(workload) ?? []).filter(({ isReady, node }) => isReady && !nodes.has(node))
      .sort((left, right) => rankOf(left) - rankOf(right))
      .filter(({ node }, at) => at < sampled || draining.has(node))
  );
}

/** The nodes that lose a pod, that may lose all, or whose drain changes. */
function listNodesAtStake(
  requests: DrainFacts["requests"],
  stored: ClusterDrainStatusSpec | undefined,
  spec: ClusterDrainStatusSpec,
  cluster: ClusterPods,
): Set<string> {
  const drains = requests.filter(({ machine, stage }) => {
    const [before, after] = [stored, spec].map((each) =>
      each?.drains.find((drain) => drain.machine === machine)
    );
    return stage !== "changing" && after !== undefined &&
      (after.state === State.ALLOWED || !before || !equals(NodeDrainSchema, before, after));
  });
  const uids = new Set(spec.evictions);
  const evicted = uids.size === 0 ? [] : cluster.pods.filter(({ uid }) => uids.has(uid));
  return new Set([...drains, ...evicted].map(({ node }) => node));
}
