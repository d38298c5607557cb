// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Nodes of the simulated cluster, and their pods. @module */

import { type KubernetesPod, readPod, type Tree } from "../../../adapters/kubernetes/objects.ts";
import type { Components } from "../components.ts";
import type { Machine } from "./machine.ts";

/** Every node runs an application, and a worker also the storage. */
export type PodKind = "application" | "storage";

interface Pod {
  readonly uid: string;
  readonly sinceMs: number;
  /** When it stops after its eviction. */
  endsMs?: number;
}

/** How long a pod tolerates a Node that is not ready, by default. */
const TOLERATION_MS = 300_000;

/** A Node. It outlives the wipe of its machine. */
export class Node {
  readonly machine: Machine;
  readonly components: Components;
  readonly cluster: string | undefined;
  isCordoned = false;
  /** The labels that the server has set. */
  labels: Readonly<Record<string, string | null>> = {};
  /** Since when the server wants it cordoned, even if a user has lifted the cordon in between. */
  cordonedMs: number | undefined;
  /** A PodDisruptionBudget refuses the eviction of its application. */
  isProtected = false;
  /** The other nodes have no room for its application. */
  isPinned = false;
  /** Its CNI has set the condition `NetworkUnavailable`. The Node stays Ready. */
  lacksNetwork = false;
  /** How often its kube-proxy has been replaced. */
  proxyRestarts = 0;
  /** When it was last ready, or the API could not tell. */
  readyMs = Infinity;
  readonly pods = new Map<PodKind, Pod>();
  readonly #kinds: readonly PodKind[];

  constructor(machine: Machine, components: Components) {
    this.machine = machine;
    this.components = components;
    this.cluster = machine.config?.cluster;
    this.#kinds = machine.isControlPlane ? ["application"] : ["application", "storage"];
  }

  /** Whether its replicas take part in their volumes. */
  get servesStorage(): boolean {
    const { machine: { stage, isIsolated }, components, pods } = this;
    return stage === "running" && !isIsolated && components.isNodeReady && pods.has("storage");
  }

  /** Whether Kubernetes evicts its pods, because it has not been ready for too long. */
  isLost(nowMs: number): boolean {
    return nowMs - this.readyMs > TOLERATION_MS;
  }

  /** Ends evicted pods and schedules new ones. Both need a kubelet that reaches the API. */
  advance(nowMs: number, hasApi: boolean): void {
    if (this.components.isNodeReady || !hasApi) this.readyMs = nowMs;
    // No other node replaces this pod, so a drain would wait for it for ever if it stayed terminating.
    if (this.isLost(nowMs)) this.pods.delete("application");
    if (this.machine.components !== this.components) {
      this.components.advance(nowMs, { hasApi, hasQuorum: false });
    } else if (hasApi && this.machine.isServing) {
      for (const kind of this.#kinds) {
        if (nowMs >= (this.pods.get(kind)?.endsMs ?? Infinity)) this.pods.delete(kind);
        if (this.isCordoned || this.pods.has(kind)) continue;
        this.pods.set(kind, { uid: `${kind}-${this.machine.nodeName}-${nowMs}`, sinceMs: nowMs });
      }
    }
  }

  toObject(): Tree {
    const status = this.components.isNodeReady ? "True" : "Unknown";
    return {
      metadata: { name: this.machine.nodeName, labels: this.labels },
      spec: { unschedulable: this.isCordoned },
      status: {
        conditions: [{ type: "Ready", status }, {
          type: "NetworkUnavailable",
          status: this.lacksNetwork ? "True" : "False",
        }],
      },
    };
  }

  /** The applications are the replicas of one workload. */
  listPodObjects(): Tree[] {
    return [...this.pods].map(([kind, { uid, endsMs }]) => ({
      metadata: {
        namespace: "default",
        name: kind,
        uid,
        deletionTimestamp: endsMs === undefined ? "" : "now",
        ...kind === "storage"
          ? { labels: { "longhorn.io/component": "instance-manager" } }
          : { ownerReferences: [{ kind: "ReplicaSet", name: kind, uid: kind, controller: true }] },
      },
      spec: { nodeName: this.machine.nodeName },
      status: {
        conditions: [{ type: "Ready", status: this.machine.isServing ? "True" : "False" }],
      },
    }));
  }

  /** Its pod of the DaemonSet kube-proxy. */
  get proxyObject(): Tree {
    const name = `kube-proxy-${this.machine.nodeName}-${this.proxyRestarts}`;
    const ownerReferences = [{
      kind: "DaemonSet",
      name: "kube-proxy",
      uid: "kube-proxy",
      controller: true,
    }];
    return {
      metadata: { namespace: "kube-system", name, uid: name, ownerReferences },
      spec: { nodeName: this.machine.nodeName },
      status: {
        conditions: [{ type: "Ready", status: this.machine.isServing ? "True" : "False" }],
      },
    };
  }

  /** The replacement of its evicted application, if that fits on no other node. */
  listPendingObjects(): Tree[] {
    if (!this.isPinned || !this.isCordoned || this.pods.has("application")) return [];
    const ownerReferences = [{ kind: "ReplicaSet", uid: "application", controller: true }];
    const conditions = [{ type: "PodScheduled", status: "False" }];
    return [{ metadata: { namespace: "default", ownerReferences }, status: { conditions } }];
  }

  listPods(): KubernetesPod[] {
    return this.listPodObjects().map(readPod);
  }
}
