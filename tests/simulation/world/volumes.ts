// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Replicated volumes that behave like Longhorn's. A replica is outdated as soon as its node stops
 * serving, whether by a failure, a reboot or a drain, and is rebuilt from one that is current.
 *
 * @module
 */

import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import type { Chance } from "../chance.ts";
import type { Node } from "./nodes.ts";

const REPLICAS = 2;

/** How long an outdated replica may take to return, before another node gets a new one. */
const REPLENISH_MS = 60_000;

/** One volume. */
export class Volume {
  readonly name: string;
  /** The nodes whose replica has all data. Only the last ones stay here while they do not serve. */
  readonly current = new Set<string>();
  /** Since when it lacks a replica. */
  degradedSinceMs: number | undefined;
  readonly #outdated = new Set<string>();
  #serving: readonly string[] = [];
  #rebuild: { readonly node: string; readonly endsMs: number } | undefined;

  constructor(name: string, nodes: readonly string[]) {
    this.name = name;
    for (const node of nodes.slice(0, REPLICAS)) this.current.add(node);
  }

  /** The nodes whose replica is in use. */
  get serving(): readonly string[] {
    return this.#serving;
  }

  advance(nodes: ReadonlyMap<string, Node>, nowMs: number, chance: Chance): void {
    const serves = (name: string): boolean => nodes.get(name)?.servesStorage === true;
    if (this.#rebuild !== undefined && nowMs >= this.#rebuild.endsMs) {
      this.current.add(this.#rebuild.node);
      this.#outdated.clear();
      this.#rebuild = undefined;
    }
    this.#serving = [...this.current].filter(serves);
    const { length } = this.#serving;
    this.degradedSinceMs = length >= REPLICAS ? undefined : this.degradedSinceMs ?? nowMs;
    if (length === 0 || !serves(this.#rebuild?.node ?? "")) this.#rebuild = undefined;
    if (length === 0 || this.degradedSinceMs === undefined) return;
    for (const name of this.current) {
      if (!serves(name) && this.current.delete(name)) this.#outdated.add(name);
    }
    const isOverdue = nowMs - this.degradedSinceMs >= REPLENISH_MS;
    const node = [...this.#outdated, ...isOverdue ? nodes.keys() : []]
      .find((name) => serves(name) && !this.current.has(name) && !nodes.get(name)?.isCordoned);
    if (node === undefined) return;
    this.#rebuild ??= { node, endsMs: nowMs + 5_000 + chance.below(30_000) };
  }

  /** The disk of a node is erased. */
  erase(node: string): void {
    this.current.delete(node);
    this.#outdated.delete(node);
  }

  toObject(): Tree {
    const robustness = ["faulted", "degraded"][this.#serving.length] ?? "healthy";
    return {
      metadata: { namespace: "longhorn-system", name: this.name },
      spec: { numberOfReplicas: REPLICAS },
      status: { state: "attached", robustness },
    };
  }

  listReplicas(nodeNameOf: (id: string) => string): Tree[] {
    return [...new Set([...this.current, ...this.#outdated])].map((id) => ({
      spec: {
        volumeName: this.name,
        nodeID: nodeNameOf(id),
        [this.#serving.includes(id) ? "healthyAt" : "failedAt"]: "then",
      },
    }));
  }
}
