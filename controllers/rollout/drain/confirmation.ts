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
import {
  type Collection,
  isSame,
  type ListObjects,
  mayLag,
  readCollection,
} from "../../../adapters/kubernetes/collections.ts";
import { type ListedPod, readListedPod } from "../../../adapters/kubernetes/listed_pod.ts";
import type { FindObject } from "../../../adapters/kubernetes/node_workloads.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { nextTick } from "../../../lib/base/tick.ts";
import { limitConcurrency } from "../../../lib/base/concurrency_limit.ts";
import {
  type ClusterDrainStatusSpec,
  NodeDrain_State as State,
  NodeDrainSchema,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { type DrainFacts, type DrainPlan, planDrains } from "./cluster_plan.ts";
import { type ClusterPods, readClusterPods, type Replica } from "./replicas.ts";
import { withScales } from "./scales.ts";

/** If this many ready replicas of a workload are as cached, its others are not read. */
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
 * @param gather Reads the other facts. It runs after each read of pods, as a pause may have begun.
 */
export async function gatherConfirmed<F extends DrainFacts>(
  source: PodSource,
  stored: ClusterDrainStatusSpec | undefined,
  gather: (cluster: ClusterPods | string) => Promise<F>,
): Promise<F & { readonly plan?: DrainPlan }> {
  const pods = new ConfirmedPods(source.list, source.find);
  const asText = (error: unknown): string => {
    if (codeOf(error) === undefined || source.signal?.aborted) throw error;
    return formatError(error);
  };
  const read = () =>
    readClusterPods(pods.list).then((each) => withScales(each, source.find, stored)).catch(asText);
  let facts = await gather(await read());
  while (typeof facts.cluster === "object" && pods.mayLag) {
    // A plan of many workloads takes long, so other work goes first.
    await nextTick();
    const [cluster, requests, plan] = [facts.cluster, facts.requests, planDrains(facts)];
    const result = await pods.confirm(facts, plan, cluster).catch(asText);
    if (typeof result === "string") return await gather(result);
    if (!result.hasRead) return { ...facts, plan };
    facts = await gather(result.differs ? await read() : cluster);
    if (!result.differs && isSame(requests, facts.requests)) return { ...facts, plan };
  }
  return facts;
}

/** The pods of one pass: those of the cache, except for those that have been read since. */
class ConfirmedPods {
  /** Lists the cluster with the confirmed pods. */
  readonly list: ListObjects;
  readonly #list: ListObjects;
  readonly #find: FindObject;
  readonly #inTurn = limitConcurrency(PARALLEL_READS);
  readonly #nodes = new Set<string>();
  /** By UID; `undefined` for a pod that is gone. */
  readonly #pods = new Map<string, ListedPod | undefined>();
  #cached: readonly ListedPod[] | undefined;

  constructor(list: ListObjects, find: FindObject) {
    this.#list = list;
    this.#find = find;
    this.list = Object.assign((path: string) => list(path), {
      reduced: <T>(collection: Collection<T>) =>
        collection === PODS as Collection<unknown>
          ? this.#listPods() as Promise<readonly T[]>
          : readCollection(list, collection),
    });
  }

  /** Reads the pods that a plan relies on, unless they have been read. */
  async confirm(
    facts: DrainFacts,
    plan: DrainPlan,
    cluster: ClusterPods,
  ): Promise<Record<"hasRead" | "differs", boolean>> {
    const before = await this.#listPods();
    const nodes = [...listNodesAtStake(facts, plan, cluster).difference(this.#nodes)];
    const own = (await Promise.all(nodes.map((node) => this.#readNode(node)))).flat();
    const draining = new Set(facts.requests.map(({ node }) => node));
    const isChanged = (node: string) => facts.rollouts.some(({ changed }) => changed.has(node));
    const rankOf = ({ node }: Replica): number => draining.has(node) ? 2 : Number(isChanged(node));
    const workloads = new Set(own.filter((pod) => pod.isReplica).map(({ workload }) => workload));
    await Promise.all([...workloads].map(async (workload) => {
      const ready = (cluster.replicas.get(workload) ?? [])
        .filter(({ isReady, node }) => isReady && !this.#nodes.has(node))
        .sort((left, right) => rankOf(left) - rankOf(right));
      const sample = ready.splice(0, SAMPLED_REPLICAS);
      const areAsCached = await Promise.all(sample.map((pod) => this.#isAsCached(pod)));
      if (areAsCached.every(Boolean) && sample.some((pod) => rankOf(pod) < 2)) return;
      await Promise.all(ready.map((pod) => this.#isAsCached(pod)));
    }));
    const isRead = (pod: ListedPod) => this.#nodes.has(pod.node) || this.#pods.has(pod.uid);
    const earlier = nodes.length === 0 ? [] : before.filter(isRead);
    const present = [...this.#pods.values()].filter((pod) => pod !== undefined);
    const isUnchanged = earlier.length === present.length &&
      earlier.every((pod) => isSame(pod, this.#pods.get(pod.uid)));
    return { hasRead: nodes.length > 0, differs: nodes.length > 0 && !isUnchanged };
  }

  /** Whether the pods have come from the cache. */
  get mayLag(): boolean {
    return this.#list.reduced !== undefined && mayLag(this.#cached ?? []);
  }

  async #listPods(): Promise<readonly ListedPod[]> {
    const cached = this.#cached ??= await readCollection(this.#list, PODS);
    if (this.#nodes.size === 0) return cached;
    return cached.filter(({ node, uid }) => !this.#nodes.has(node) && !this.#pods.has(uid))
      .concat([...this.#pods.values()].filter((pod) => pod !== undefined));
  }

  async #readNode(node: string): Promise<ListedPod[]> {
    const path = `${PODS.path}?fieldSelector=${encodeURIComponent(`spec.nodeName=${node}`)}`;
    const pods = (await this.#inTurn(() => this.#list(path))).map(readListedPod);
    for (const [uid, pod] of this.#pods) if (pod?.node === node) this.#pods.set(uid, undefined);
    for (const pod of pods) this.#pods.set(pod.uid, pod);
    this.#nodes.add(node);
    return pods;
  }

  async #isAsCached(cached: Replica): Promise<boolean> {
    const [namespace, name] = [cached.namespace, cached.name].map(encodeURIComponent);
    if (!this.#pods.has(cached.uid)) {
      const path = `/api/v1/namespaces/${namespace}/pods/${name}`;
      const object = await this.#inTurn(() => this.#find(path));
      const pod = object && readListedPod(object);
      this.#pods.set(cached.uid, pod?.uid === cached.uid ? pod : undefined);
    }
    const pod = this.#pods.get(cached.uid);
    return pod !== undefined && isSame(healthOf(pod), healthOf(cached));
  }
}

function healthOf(pod: ListedPod): unknown[] {
  return [pod.isReady, pod.isTerminating, pod.phase, pod.readyChangedMs, pod.runningSinceMs];
}

/** The nodes that lose a pod, that may lose all, or whose drain changes. */
function listNodesAtStake(
  { requests, stored }: DrainFacts,
  { spec }: DrainPlan,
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
