// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Spares the health gate's repeated reads of a node, for as long as watches report no change of the
 * Node or of its pods. The pods of a node are watched only while a gate asks for them.
 *
 * Each watch has a connection of its own, which can die silently. So a read without `maxAgeMs` always
 * asks the API server.
 *
 * @module
 */

import type { KubernetesApi } from "./api.ts";
import type { NodeEvidence } from "./node_evidence.ts";
import { Observer, type ObserverOptions } from "./observer.ts";
import type { KubernetesTarget } from "./target.ts";

/** Longer than the intervals of the health gate's callers, in ms. */
const IDLE_MS = 20_000;

/** How long the first read waits for the watch of the pods, in ms. */
const SYNC_MS = 1_000;

interface Reading {
  readonly atMs: number;
  readonly evidence: NodeEvidence;
  readonly isUnchanged: () => boolean;
}

interface WatchedNode {
  readonly pods: Observer<never>;
  readonly synced: Promise<void>;
  readonly stop: AbortController;
  usedMs: number;
  /** By query. */
  readonly readings: Map<string, Reading>;
}

/** The dependencies of {@linkcode NodeWatches}. */
export interface NodeWatchOptions extends Pick<ObserverOptions, "clock"> {
  readonly api: Pick<KubernetesApi, "watch" | "readNodeEvidence">;
  /** Returns a test of whether the cluster's watch has reported no change of a Node since. */
  readonly markNode: (cluster: string, node: string, onEvent?: () => void) => () => boolean;
}

/** The watched nodes of all clusters. */
export class NodeWatches {
  readonly #options: NodeWatchOptions;
  readonly #nodes = new Map<string, WatchedNode>();

  constructor(options: NodeWatchOptions) {
    this.#options = options;
  }

  readonly readNodeEvidence: KubernetesApi["readNodeEvidence"] = async (target, query, options) => {
    const { api, clock, markNode } = this.#options;
    const { maxAgeMs = 0, onChange } = options ?? {};
    const key = JSON.stringify([target.cluster, target.endpoints, query.node]);
    const watched = this.#nodes.get(key) ??
      (maxAgeMs > 0 ? this.#watch(key, target, query.node) : undefined);
    if (watched === undefined) return await api.readNodeEvidence(target, query, options);
    if (maxAgeMs > 0) {
      watched.usedMs = clock.nowMs();
      await watched.synced;
    }
    const [asked, atMs] = [JSON.stringify(query), clock.nowMs()];
    for (const [each, reading] of watched.readings) {
      if (!reading.isUnchanged()) watched.readings.delete(each);
    }
    const marks = [
      markNode(target.cluster, query.node, onChange),
      watched.pods.mark(key, undefined, onChange),
    ];
    const last = watched.readings.get(asked);
    if (last !== undefined && Math.abs(atMs - last.atMs) < maxAgeMs) return last.evidence;
    watched.readings.delete(asked);
    const evidence = await api.readNodeEvidence(target, query, options);
    const isUnchanged = (): boolean => marks.every((mark) => mark());
    if (typeof evidence.workloads !== "string") {
      watched.readings.set(asked, { atMs, evidence, isUnchanged });
    }
    return evidence;
  };

  close(): void {
    for (const { stop } of this.#nodes.values()) stop.abort();
  }

  #watch(key: string, target: KubernetesTarget, node: string): WatchedNode {
    const { api, clock } = this.#options;
    const listed = new AbortController();
    const selector = encodeURIComponent(`spec.nodeName=${node}`);
    const path = `/api/v1/pods?fieldSelector=${selector}&`;
    const pods = new Observer<never>(
      { path, isFromCache: true, read: () => undefined },
      { api, clock, findTarget: () => Promise.resolve(target) },
      () => listed.abort(),
    );
    const stop = new AbortController();
    const synced = clock.sleep(SYNC_MS, listed.signal);
    const watched = { pods, synced, stop, usedMs: clock.nowMs(), readings: new Map() };
    this.#nodes.set(key, watched);
    pods.start(key);
    void (async () => {
      while (!stop.signal.aborted && Math.abs(clock.nowMs() - watched.usedMs) < IDLE_MS) {
        await clock.sleep(IDLE_MS / 4, stop.signal);
      }
      this.#nodes.delete(key);
      listed.abort();
      pods.close();
    })();
    return watched;
  }
}
