// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Gives controllers the informer caches of each cluster: nodes, static pods and exposed Services.
 *
 * @module
 */

import { Observer, type ObserverOptions } from "./observer.ts";
import {
  NODES,
  type ObservedNode,
  type ObservedPod,
  SERVICES,
  type ServiceSummary,
  STATIC_PODS,
} from "./observed.ts";

/** Nodes and static pods of a cluster. */
export interface ObservedCluster {
  readonly nodes: readonly ObservedNode[];
  readonly pods: readonly ObservedPod[];
}

/** A cluster whose nodes and static pods cannot be read. */
export interface UnobservedCluster {
  readonly error: string;
}

type CacheUpdate<V> =
  | { readonly kind: "observed"; readonly id: string; readonly value: V }
  | { readonly kind: "gone"; readonly id: string };

/** A single-reader queue that keeps only the latest update of each cluster. */
class Mailbox<V> {
  readonly #unread = new Map<string, CacheUpdate<V>>();
  #wake = (): void => {};

  put(update: CacheUpdate<V>): void {
    this.#unread.set(update.id, update);
    this.#wake();
  }

  async *read({ signal }: { readonly signal: AbortSignal }): AsyncGenerator<CacheUpdate<V>> {
    signal.addEventListener("abort", () => this.#wake(), { once: true });
    while (!signal.aborted) {
      if (this.#unread.size === 0) await new Promise<void>((resolve) => this.#wake = resolve);
      for (const [id, update] of this.#unread) {
        this.#unread.delete(id);
        yield update;
      }
    }
  }
}

/** Runs two watches per cluster, and a third for clusters that expose Services. */
export class ClusterWatches {
  readonly statusUpdates = new Mailbox<ObservedCluster>();
  readonly serviceUpdates = new Mailbox<ServiceSummary[]>();
  readonly #nodes: Observer<ObservedNode>;
  readonly #pods: Observer<ObservedPod>;
  readonly #services: Observer<ServiceSummary>;

  constructor(options: ObserverOptions) {
    const tell = (id: string): void => {
      const value = this.look(id);
      if ("nodes" in value) this.statusUpdates.put({ kind: "observed", id, value });
    };
    this.#nodes = new Observer(NODES, options, tell);
    this.#pods = new Observer(STATIC_PODS, options, tell);
    this.#services = new Observer(SERVICES, options, (id) => {
      this.serviceUpdates.put({ kind: "observed", id, value: this.#services.list(id) ?? [] });
    });
  }

  get #all() {
    return [this.#nodes, this.#pods, this.#services];
  }

  /**
   * Starts or stops the watches of a cluster. While its API is down, the last update stays in
   * effect.
   */
  follow(
    id: string,
    { isServing, withServices }: Record<"isServing" | "withServices", boolean>,
  ): void {
    for (const observer of this.#all) {
      if (isServing && (withServices || observer !== this.#services)) observer.start(id);
      else observer.stop(id);
    }
    if (!withServices) this.serviceUpdates.put({ kind: "gone", id });
  }

  /** Reconnects the watches. A watch on a machine that lost power would hang for minutes. */
  reconnect(id: string): void {
    for (const observer of this.#all) if (observer.stop(id)) observer.start(id);
  }

  forget(id: string): void {
    this.follow(id, { isServing: false, withServices: false });
    this.statusUpdates.put({ kind: "gone", id });
  }

  /** The cached nodes and static pods, or the reason why they are unavailable. */
  look(id: string): ObservedCluster | UnobservedCluster {
    const [nodes, pods] = [this.#nodes.list(id), this.#pods.list(id)];
    if (nodes !== undefined && pods !== undefined) return { nodes, pods };
    const problem = this.#nodes.problemOf(id) || this.#pods.problemOf(id);
    return { error: problem || "the Kubernetes API is not ready" };
  }

  /** A cached node; `undefined` also while the watch is broken. */
  findNode(id: string, name: string): ObservedNode | undefined {
    return this.#nodes.find(id, name);
  }

  /** Returns a test of whether the watch has run ever since without any change of a node. */
  markNode(id: string, name: string, onEvent?: () => void): () => boolean {
    return this.#nodes.mark(id, name, onEvent);
  }

  close(): void {
    for (const observer of this.#all) observer.close();
  }
}
