// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the applications' manifests in the simulated cluster, as Kubernetes's controllers would. @module */

import type { Eviction } from "../../../adapters/kubernetes/api.ts";
import { asText, asTree, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import {
  admits,
  type Candidate,
  listBestNodes,
} from "../../../controllers/rollout/drain/testing_scheduler.ts";
import type { Node } from "../world/nodes.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { type Owner, Pod } from "./pod.ts";

const REVISION = "5d7bc";
const CONTROL_PLANE_TAINT = { key: "node-role.kubernetes.io/control-plane", effect: "NoSchedule" };

/** A Node with its labels and taints. */
type LabeledNode = Pick<Candidate, "labels" | "taints"> & { readonly node: Node };

/** The pods of the manifests, and the faults that a test gives them. */
export class Workloads {
  pods: Pod[] = [];
  hasConfigMap = true;
  /** Decides whether the database of an application refuses a node. */
  isRefused: (app: string, machine: Machine) => boolean = () => false;
  /** The names of the pods that no node takes, as after the loss of their volume. */
  readonly unschedulable = new Set<string>();
  /** The pods that run, and fail their readiness probe. */
  readonly failing = new Set<Pod>();
  /** The labels of a Node, besides its host name. */
  labelsOf: (machine: Machine) => Readonly<Record<string, string>> = () => ({});
  /** The taints that a client has written, by Node. */
  readonly taints = new Map<string, readonly Tree[]>();
  readonly #world: World;
  readonly #objects: readonly Tree[];
  readonly #owners: ReadonlyMap<Tree, Owner>;
  #leader: Pod | undefined;
  #created = 0;

  constructor(world: World, objects: readonly Tree[]) {
    this.#world = world;
    this.#objects = objects;
    this.#owners = new Map(
      objects.filter(({ spec }) => valueAt(spec, "template")).map((each) => [each, ownerOf(each)]),
    );
  }

  get nodes(): LabeledNode[] {
    return [...this.#world.nodes.values()].map((node) => ({
      node,
      labels: { "kubernetes.io/hostname": node.machine.nodeName, ...this.labelsOf(node.machine) },
      taints: this.taints.get(node.machine.nodeName) ??
        (node.machine.isControlPlane ? [CONTROL_PLANE_TAINT] : []),
    }));
  }

  podsOf(app: string): Pod[] {
    return this.pods.filter((pod) => pod.app === app);
  }

  advance(): void {
    const { nowMs, hasApi } = this.#world;
    if (hasApi) this.#reconcile();
    const candidates = this.pods.filter((pod) =>
      pod.env("ELECTION") && pod.isListening && !pod.endsMs
    );
    this.#leader = candidates.find((pod) => pod === this.#leader) ?? candidates[0];
    for (const pod of this.pods) {
      const wasReady = pod.isReady;
      pod.advance(nowMs, hasApi, {
        hasConfigMap: this.hasConfigMap,
        reachesDatabase: pod.machine !== undefined && !this.isRefused(pod.app, pod.machine) &&
          !this.failing.has(pod),
        isLeader: pod === this.#leader,
      });
      if (wasReady !== pod.isReady) this.#note(pod, wasReady ? "is not ready" : "is ready");
    }
  }

  evict(pod: Pod, ignoresBudgets = false): Eviction {
    const budget = this.list("poddisruptionbudgets").find((each) => selectedApp(each) === pod.app);
    if (
      !ignoresBudgets && pod.isEndpoint && valueAt(budget, "status", "disruptionsAllowed") === 0
    ) {
      return { kind: "blocked", budget: pod.app, reason: "", retryAfterMs: 5_000 };
    }
    if (pod.endsMs === undefined) this.#note(pod, "is evicted");
    pod.endsMs ??= this.#world.nowMs + 1_000 * Number(pod.spec.terminationGracePeriodSeconds);
    this.#reconcile();
    return { kind: "evicted" };
  }

  /** The objects of a collection other than pods and nodes, with their status. */
  list(plural: string): Tree[] {
    const replicaSets = [...this.#owners].filter(([, { kind }]) => kind === "ReplicaSet")
      .map(([object, { kind, name }]) => ({
        ...this.#withStatus(object),
        kind,
        metadata: { ...asTree(object.metadata), name },
      }));
    if (plural === "replicasets") return replicaSets;
    if (plural === "configmaps" && !this.hasConfigMap) return [];
    return this.#objects.filter(({ kind }) => `${kind}s`.toLowerCase() === plural).map((each) =>
      this.#withStatus(each)
    );
  }

  #withStatus(object: Tree): Tree {
    const countReady = (pods: readonly Pod[]): number =>
      pods.filter(({ isEndpoint }) => isEndpoint).length;
    if (object.kind === "PodDisruptionBudget") {
      const app = selectedApp(object);
      const expected = [...this.#owners.keys()].filter((each) => selectedApp(each) === app)
        .reduce((sum, each) => sum + replicasOf(each), 0);
      const allowed = Number(valueAt(object, "spec", "maxUnavailable")) - expected +
        countReady(this.podsOf(app));
      return { ...object, status: { disruptionsAllowed: Math.max(0, allowed) } };
    }
    if (!this.#owners.has(object)) return object;
    const pods = this.pods.filter(({ owner, endsMs }) =>
      owner === this.#owners.get(object) && !endsMs
    );
    if (object.kind === "DaemonSet") {
      return {
        ...object,
        status: { desiredNumberScheduled: pods.length, numberReady: countReady(pods) },
      };
    }
    const spec = { ...asTree(object.spec), replicas: replicasOf(object) };
    return { ...object, spec, status: { replicas: pods.length, readyReplicas: countReady(pods) } };
  }

  #reconcile(): void {
    const { nodes } = this;
    const hasEnded = ({ endsMs, machine }: Pod): boolean =>
      machine === undefined ? endsMs !== undefined : !this.#world.nodes.has(machine.id) ||
        machine.isServing && this.#world.nowMs >= (endsMs ?? Infinity);
    this.pods = this.pods.filter((pod) => !hasEnded(pod));
    for (const pod of this.pods.filter(({ owner }) => owner.kind !== "DaemonSet")) {
      const { nowMs, nodes } = this.#world;
      if (nodes.get(pod.machine?.id ?? "")?.isLost(nowMs)) pod.endsMs ??= nowMs;
    }
    for (const [object, owner] of this.#owners) {
      if (owner.kind === "DaemonSet") this.#fillNodes(owner, nodes);
      else this.#fillReplicas(owner, replicasOf(object));
    }
    for (const pod of this.pods.filter(({ machine }) => machine === undefined)) {
      if (!this.unschedulable.has(pod.name)) pod.machine = this.#chooseMachine(pod, nodes);
      if (pod.machine !== undefined) this.#note(pod, "is scheduled");
    }
  }

  /** Of the best nodes, the one with the fewest pods. */
  #chooseMachine({ app, spec }: Pod, nodes: readonly LabeledNode[]): Machine | undefined {
    const candidates = nodes.map((each) => {
      const { machine, isCordoned, components } = each.node;
      const pods = this.pods.filter((pod) => pod.machine === machine);
      const hasTwin = pods.some((pod) => pod.app === app);
      return { ...each, machine, pods, hasTwin, isOpen: !isCordoned && components.isNodeReady };
    });
    return listBestNodes(spec, candidates).sort((a, b) => a.pods.length - b.pods.length)[0]
      ?.machine;
  }

  #fillNodes(owner: Owner, nodes: readonly LabeledNode[]): void {
    for (
      const { node: { machine } } of nodes.filter((each) =>
        admits(each, asTree(owner.template.spec))
      )
    ) {
      if (this.pods.some((pod) => pod.owner === owner && pod.machine === machine)) continue;
      this.#create(owner, ++this.#created).machine = machine;
    }
  }

  /** A StatefulSet reuses the name of a pod, so it waits for the end of that pod, and for the earlier ones. */
  #fillReplicas(owner: Owner, replicas: number): void {
    const own = this.pods.filter((pod) => pod.owner === owner);
    const living = own.filter(({ endsMs }) => endsMs === undefined);
    for (let at = 0; at < replicas; at++) {
      if (owner.kind === "StatefulSet") {
        const member = own.find(({ name }) => name === `${owner.name}-${at}`) ??
          this.#create(owner, at);
        if (!member.isEndpoint) return;
      } else if (at >= living.length) this.#create(owner, ++this.#created);
    }
  }

  #create(owner: Owner, suffix: number): Pod {
    const pod = new Pod(owner, `${owner.name}-${suffix}`, this.#world.nowMs);
    this.pods.push(pod);
    return pod;
  }

  #note({ name, machine }: Pod, event: string): void {
    this.#world.note(`  pod ${name} ${event} on ${machine?.id ?? "no node"}`);
  }
}

function ownerOf({ kind, metadata, spec }: Tree): Owner {
  const [name, template] = [asText(valueAt(metadata, "name")), asTree(valueAt(spec, "template"))];
  return kind === "Deployment"
    ? {
      kind: "ReplicaSet",
      name: `${name}-${REVISION}`,
      template,
      labels: { "pod-template-hash": REVISION },
    }
    : { kind: asText(kind), name, template, labels: { "controller-revision-hash": REVISION } };
}

function replicasOf({ spec }: Tree): number {
  return Number(valueAt(spec, "replicas") ?? 1);
}

function selectedApp({ spec }: Tree): string {
  return asText(valueAt(spec, "selector", "matchLabels", "app"));
}
