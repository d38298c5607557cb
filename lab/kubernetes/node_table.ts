// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The nodes of one emulated Kubernetes cluster.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import type { Taint } from "../../talos/config/node_metadata.ts";
import { type AppliedMetadata, applyNodeMetadata } from "./node_apply.ts";

/** A static pod. */
export interface StaticPod {
  readonly name: string;
  readonly image: string;
  readonly uid: string;
  readonly annotations: Readonly<Record<string, string>>;
  readonly createdMs: number;
  /** Why its container does not run; empty when it does. */
  readonly waiting: string;
  /** When its container started; absent while it does not run. */
  readonly startedMs?: number;
  readonly restarts: number;
  /** The Ready condition. */
  readonly isReady: boolean;
  /** Whether the process answers requests. */
  readonly isServing?: boolean;
}

/** The node status that a kubelet reports. */
export interface NodeSpec {
  readonly name: string;
  readonly machineId: string;
  readonly bootId?: string;
  readonly addresses: readonly string[];
  /** The labels and taints that Talos wants the Node to have. */
  readonly labels: Readonly<Record<string, string>>;
  readonly taints?: readonly Taint[];
  /** Since Talos 1.14, the kubelet registers a new Node with them. */
  readonly registersTaints?: boolean;
  readonly isControlPlane: boolean;
  /** The kubelet's version, with the `v` prefix. */
  readonly kubeletVersion: string;
  readonly osImage: string;
  /** Conditions such as `DiskPressure`. */
  readonly pressure?: readonly string[];
  readonly staticPods?: readonly StaticPod[];
}

/** A node as it is stored. */
export interface NodeRecord {
  readonly spec: NodeSpec;
  readonly metadata: AppliedMetadata;
  /** Those that clients have set. */
  readonly annotations?: Readonly<Record<string, string>>;
  readonly uid: string;
  readonly createdMs: number;
  readonly resourceVersion: number;
  readonly isReady: boolean;
  readonly unschedulable: boolean;
  /** When its kubelet stopped reporting; absent while it reports. */
  readonly silentSinceMs?: number;
  /** Whether the controller manager has set the Ready condition to Unknown. */
  readonly isUnknown?: boolean;
  /** When the Ready condition last changed. */
  readonly transitionMs?: number;
}

/** A change for watchers. */
export interface NodeChange {
  readonly type: "ADDED" | "MODIFIED" | "DELETED";
  readonly node: NodeRecord;
}

/** The nodes by name. */
export class NodeTable {
  readonly #nodes = new Map<string, NodeRecord>();
  readonly #listeners = new Set<(change: NodeChange) => void>();
  readonly #nowMs: () => number;
  #version = 1;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** The resource version of the latest change. */
  get resourceVersion(): number {
    return this.#version;
  }

  /** Adds a node, or updates the existing node with the same name. */
  register(spec: NodeSpec): void {
    const old = this.#nodes.get(spec.name);
    if (old !== undefined) {
      if (old.silentSinceMs === undefined && isDeepStrictEqual(old.spec, spec)) return;
      const { silentSinceMs: _silent, isUnknown: _unknown, ...rest } = old;
      this.#store({ ...rest, spec });
      return;
    }
    const node: NodeRecord = {
      spec,
      metadata: updatedByTalos(
        { labels: {}, taints: spec.registersTaints && spec.taints || [] },
        spec,
      ),
      uid: crypto.randomUUID(),
      createdMs: this.#nowMs(),
      resourceVersion: ++this.#version,
      isReady: false,
      unschedulable: false,
    };
    this.#nodes.set(spec.name, node);
    this.#publish({ type: "ADDED", node });
  }

  /** Updates a node and returns it, or `undefined` if it does not exist. */
  edit(
    name: string,
    changes: Partial<
      Pick<NodeRecord, "isReady" | "isUnknown" | "unschedulable" | "metadata" | "annotations">
    >,
  ): NodeRecord | undefined {
    const old = this.#nodes.get(name);
    if (old === undefined) return undefined;
    const isTransition = (changes.isReady ?? old.isReady) !== old.isReady;
    return this.#store({ ...old, ...changes, ...isTransition && { transitionMs: this.#nowMs() } });
  }

  /** Records that a node's kubelet stopped reporting. */
  silence(name: string): void {
    const old = this.#nodes.get(name);
    if (old !== undefined) this.#store({ silentSinceMs: this.#nowMs(), ...old });
  }

  /** The nodes whose kubelet is silent, and that still show their last Ready condition. */
  inGracePeriod(): NodeRecord[] {
    return this.#nodes.values()
      .filter(({ silentSinceMs, isUnknown }) => silentSinceMs !== undefined && !isUnknown)
      .toArray();
  }

  /** Removes a node; false when there was none. */
  remove(name: string): boolean {
    const node = this.#nodes.get(name);
    if (node === undefined) return false;
    this.#nodes.delete(name);
    this.#publish({ type: "DELETED", node: { ...node, resourceVersion: ++this.#version } });
    return true;
  }

  /** Removes all nodes. */
  clear(): void {
    for (const name of [...this.#nodes.keys()]) this.remove(name);
  }

  /** Finds a node by name. */
  find(name: string): NodeRecord | undefined {
    return this.#nodes.get(name);
  }

  /** All nodes, sorted by name. */
  list(): NodeRecord[] {
    return [...this.#nodes.values()].sort((a, b) => a.spec.name < b.spec.name ? -1 : 1);
  }

  /** Calls back at every change until the returned function is called. */
  subscribe(listener: (change: NodeChange) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** The changes of one node. */
  changesOf(name: string): { subscribe(listener: () => void): () => void } {
    return {
      subscribe: (listener) => this.subscribe(({ node }) => node.spec.name === name && listener()),
    };
  }

  #store(node: NodeRecord): NodeRecord {
    const metadata = node.silentSinceMs === undefined
      ? updatedByTalos(node.metadata, node.spec)
      : node.metadata;
    const stored = { ...node, metadata, resourceVersion: ++this.#version };
    this.#nodes.set(node.spec.name, stored);
    this.#publish({ type: "MODIFIED", node: stored });
    return stored;
  }

  #publish(change: NodeChange): void {
    for (const listener of [...this.#listeners]) listener(change);
  }
}

function updatedByTalos(metadata: AppliedMetadata, spec: NodeSpec): AppliedMetadata {
  return applyNodeMetadata(metadata, { taints: [], ...spec }, spec.isControlPlane);
}
