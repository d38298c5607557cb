// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The pods of one emulated cluster, with enough scheduling and eviction to test a drain.
 *
 * Every node runs the system DaemonSets, and control planes run their static pods. An evicted pod
 * of a Deployment is recreated on a schedulable node, or stays Pending.
 *
 * @module
 */

import { isEvicting } from "../../talos/config/node_metadata.ts";
import { createSignal } from "../signal.ts";
import { BarePodTable } from "./bare_pods.ts";
import { JobTable } from "./jobs.ts";
import type { NodeRecord, NodeTable } from "./node_table.ts";

/** A workload that keeps its number of pods. */
export interface Deployment {
  readonly namespace: string;
  readonly name: string;
  readonly replicas: number;
  /** The `minAvailable` of a PodDisruptionBudget named after the workload, if it has one. */
  readonly minAvailable?: number;
  /** Whether its pods may run on control planes. */
  readonly onControlPlanes?: boolean;
  /** Whether its pods tolerate the taint of a cordoned node. An evicted pod then comes back there. */
  readonly toleratesCordon?: boolean;
  /** Why the API refuses every eviction of its pods: with status 500, or with status 403. */
  readonly evictionError?: "twoBudgets" | "namespaceTerminating";
  /** The names of further containers. */
  readonly sidecars?: readonly string[];
  /** Puts the first container into a crash loop, with this as the end of its log. */
  readonly crashesWith?: string;
}

/** A container of a pod. */
export interface ContainerRecord {
  readonly name: string;
  readonly image: string;
  /** Why it does not run; empty if it does. */
  readonly waiting: string;
  readonly restarts: number;
  /** The end of the log of a run that crashed. */
  readonly lastWords?: string;
}

/** A pod as the API shows it. */
export interface PodRecord {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
  /** Empty until the pod is scheduled. */
  readonly node: string;
  readonly owner: "Node" | "DaemonSet" | "ReplicaSet";
  /** It tolerates the taint of a control plane. The pods of a node tolerate every taint. */
  readonly onControlPlanes?: boolean | undefined;
  /** The name of a replica's workload. */
  readonly workload?: string;
  readonly createdMs: number;
  readonly containers: readonly ContainerRecord[];
  /** The deletion timestamp; absent unless the pod is terminating. */
  readonly endsSinceMs?: number;
}

/** The result of an eviction. */
export type EvictionResult =
  | { readonly kind: "evicted" | "notFound" | NonNullable<Deployment["evictionError"]> }
  | {
    readonly kind: "blocked";
    readonly budget: string;
    readonly needed: number;
    readonly healthy: number;
  };

const STATIC = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"];
/** The pods of Flannel stand for those of any CNI. */
const DAEMONS = ["kube-flannel", "kube-proxy"];
const DNS: Deployment = {
  namespace: "kube-system",
  name: "coredns",
  replicas: 2,
  onControlPlanes: true,
};

interface Replica {
  readonly deployment: Deployment;
  readonly pod: PodRecord;
}

/** The pods by namespace and name. */
export class PodTable {
  readonly jobs = new JobTable();
  readonly bare = new BarePodTable();
  readonly changed = createSignal();
  readonly #nodes: NodeTable;
  readonly #deployments = new Set<Deployment>([DNS]);
  readonly #replicas = new Map<string, Replica>();
  /** The DaemonSet pods that have replaced evicted ones, by name. */
  readonly #recreated = new Map<string, Pick<PodRecord, "uid" | "createdMs">>();
  readonly #crashing = new Set<string>();
  readonly #nowMs: () => number;
  readonly #hasCni: () => boolean;
  #next = 1;

  constructor(nodes: NodeTable, nowMs: () => number, hasCni = () => true) {
    this.#hasCni = hasCni;
    this.#nodes = nodes;
    this.#nowMs = nowMs;
    nodes.subscribe(() => this.#schedule());
  }

  /** Starts a workload. */
  deploy(deployment: Deployment): void {
    this.#deployments.add(deployment);
    this.#schedule();
  }

  /** A fault for tests: the CNI's pod on a node is in a crash loop, or no longer. */
  setCniCrashing(node: string, isCrashing: boolean): void {
    if (isCrashing) this.#crashing.add(`kube-flannel-${node}`);
    else this.#crashing.delete(`kube-flannel-${node}`);
    this.changed.fire();
  }

  /** All pods, or those of one node. */
  list(nodeName?: string): PodRecord[] {
    const nodes = nodeName === undefined ? this.#nodes.list() : this.#nodes.find(nodeName) ?? [];
    const daemons = this.#hasCni() ? DAEMONS : ["kube-proxy"];
    const onNodes = [nodes].flat().flatMap((node) => [
      ...(node.spec.isControlPlane ? STATIC : []).map((name) => podOf(name, node, "Node")),
      ...daemons.map((name) => podOf(name, node, "DaemonSet")),
    ]).map((pod) => ({
      ...pod,
      ...this.#recreated.get(pod.name),
      ...this.#crashing.has(pod.name) &&
        { containers: pod.containers.map((each) => ({ ...each, waiting: "CrashLoopBackOff" })) },
    }));
    const replicas = this.#replicas.values().map(({ pod }) => pod);
    return [...onNodes, ...replicas.filter(({ node }) => node === (nodeName ?? node))];
  }

  /** The PodDisruptionBudgets, with their numbers of healthy pods. */
  listBudgets(): (Deployment & { readonly healthy: number })[] {
    return [...this.#deployments].filter(({ minAvailable }) => minAvailable !== undefined)
      .map((deployment) => ({ ...deployment, healthy: this.#countHealthy(deployment) }));
  }

  /** Evicts a pod, unless its PodDisruptionBudget forbids it. */
  evict(namespace: string, name: string): EvictionResult {
    const pod = this.list().find((one) => one.namespace === namespace && one.name === name);
    if (pod === undefined) return { kind: "notFound" };
    const replica = this.#replicas.get(pod.uid);
    // Static pods and DaemonSet pods are recreated immediately.
    if (pod.owner === "DaemonSet") {
      this.#recreated.set(name, { uid: crypto.randomUUID(), createdMs: this.#nowMs() });
      this.changed.fire();
    }
    if (replica === undefined) return { kind: "evicted" };
    const { deployment } = replica;
    if (deployment.evictionError !== undefined) return { kind: deployment.evictionError };
    const healthy = this.#countHealthy(deployment);
    const needed = deployment.minAvailable ?? 0;
    if (this.#isHealthy(pod) && healthy <= needed) {
      return { kind: "blocked", budget: deployment.name, needed, healthy };
    }
    // Without a kubelet to confirm the deletion, the pod stays Terminating.
    if (this.#isAnswering(pod.node) || pod.node === "") this.#replicas.delete(pod.uid);
    else this.#replicas.set(pod.uid, { deployment, pod: { ...pod, endsSinceMs: this.#nowMs() } });
    this.#schedule();
    return { kind: "evicted" };
  }

  #replicasOf(deployment: Deployment): Replica[] {
    return [...this.#replicas.values()].filter((one) => one.deployment === deployment);
  }

  #countHealthy(deployment: Deployment): number {
    return this.#replicasOf(deployment).filter(({ pod }) => this.#isHealthy(pod)).length;
  }

  #isAnswering(node: string): boolean {
    const record = this.#nodes.find(node);
    return record !== undefined && record.isReady && record.silentSinceMs === undefined;
  }

  #isHealthy(pod: PodRecord): boolean {
    return pod.endsSinceMs === undefined && this.#isAnswering(pod.node);
  }

  /** Deletes the pods of deleted or tainted nodes, creates missing pods, and schedules pending pods. */
  #schedule(): void {
    for (const [uid, { pod }] of this.#replicas) {
      const isLost = this.#nodes.find(pod.node)?.metadata.taints.some(isEvicting) ?? true;
      if (pod.node !== "" && isLost) this.#replicas.delete(uid);
    }
    for (const deployment of this.#deployments) {
      const present = this.#replicasOf(deployment).filter(({ pod }) =>
        pod.endsSinceMs === undefined
      );
      for (let count = present.length; count < deployment.replicas; count++) {
        const { namespace, name } = deployment;
        const uid = crypto.randomUUID();
        const pod: PodRecord = {
          onControlPlanes: deployment.onControlPlanes,
          namespace,
          name: `${name}-${String(this.#next++).padStart(5, "0")}`,
          uid,
          node: "",
          owner: "ReplicaSet",
          workload: name,
          createdMs: this.#nowMs(),
          containers: containersOf(deployment),
        };
        this.#replicas.set(uid, { deployment, pod });
      }
    }
    for (const deployment of this.#deployments) this.#place(deployment);
    this.changed.fire();
  }

  /** Puts each pending pod of a workload on the node that has the fewest of its pods. */
  #place(deployment: Deployment): void {
    const byNode = Map.groupBy(this.#replicasOf(deployment), ({ pod }) => pod.node);
    if (!byNode.has("")) return;
    const loads = this.#nodesFor(deployment)
      .map(({ spec: { name } }) => ({ name, count: byNode.get(name)?.length ?? 0 }));
    for (const { pod } of byNode.get("") ?? []) {
      const [least] = loads.toSorted((a, b) => a.count - b.count);
      if (least === undefined) return;
      least.count++;
      this.#replicas.set(pod.uid, { deployment, pod: { ...pod, node: least.name } });
    }
  }

  #nodesFor(deployment: Deployment): NodeRecord[] {
    const { onControlPlanes = false, toleratesCordon = false } = deployment;
    const fitting = this.#nodes.list()
      .filter(({ spec, unschedulable, metadata }) =>
        metadata.taints.every(({ effect }) => effect === "PreferNoSchedule") &&
        this.#isAnswering(spec.name) && (toleratesCordon || !unschedulable) &&
        (onControlPlanes || !spec.isControlPlane)
      );
    // In kube-scheduler, a PreferNoSchedule taint outweighs the spreading of replicas.
    const preferred = fitting.filter(({ metadata }) => metadata.taints.length === 0);
    return preferred.length > 0 ? preferred : fitting;
  }
}

function podOf(name: string, node: NodeRecord, owner: PodRecord["owner"]): PodRecord {
  const { image, waiting, restarts } = node.spec.staticPods?.find((pod) => pod.name === name) ??
    runningContainer(name);
  return {
    namespace: "kube-system",
    name: `${name}-${node.spec.name}`,
    uid: `${name}-${node.uid}`,
    node: node.spec.name,
    owner,
    createdMs: node.createdMs,
    containers: [{ name, image, waiting, restarts }],
  };
}

function runningContainer(name: string): ContainerRecord {
  return { name, image: `registry.example/${name}:1`, waiting: "", restarts: 0 };
}

function containersOf({ name, sidecars = [], crashesWith }: Deployment): ContainerRecord[] {
  const crash = crashesWith && { waiting: "CrashLoopBackOff", restarts: 3, lastWords: crashesWith };
  return [{ ...runningContainer(name), ...crash }, ...sidecars.map(runningContainer)];
}
