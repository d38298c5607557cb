// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Streams the changes of a cluster's discovery entries. A watcher remembers only the IDs that have
 * changed, so a slow client costs little memory and skips intermediate versions.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { type Affiliate, type AffiliateTable, type ChangeListener, LIMITS } from "./table.ts";

/** A message of a watch. */
export interface WatchMessage {
  readonly affiliates: (Pick<Affiliate, "id"> & Partial<Affiliate>)[];
  readonly deleted: boolean;
}

interface Watcher {
  readonly changed: Set<string>;
  readonly dropped: Set<string>;
  failure: CodedError | undefined;
  wake(): void;
}

/** The open watches of all clusters. */
export class Watchers {
  readonly #byCluster = new Map<string, Set<Watcher>>();

  /** The number of open watches. */
  get size(): number {
    return this.#byCluster.values().reduce((sum, { size }) => sum + size, 0);
  }

  /** Tells the watchers of a cluster about a change. */
  readonly notify: ChangeListener = (cluster, id, isDropped) => {
    for (const watcher of this.#byCluster.get(cluster) ?? []) {
      if (watcher.failure !== undefined) continue;
      watcher.changed.add(id);
      if (isDropped) watcher.dropped.add(id);
      if (watcher.changed.size > 2 * LIMITS.affiliates) {
        watcher.failure = new CodedError(
          "aborted",
          "Cannot continue the watch: the client reads too slowly; start a new watch",
        );
      }
      watcher.wake();
    }
  };

  /** Ends all watches, so that they do not delay the shutdown of the server. */
  endAll(): void {
    for (const watcher of this.#byCluster.values().flatMap((watchers) => watchers.values())) {
      watcher.failure = new CodedError("unavailable", "The discovery service is stopping");
      watcher.wake();
    }
  }

  /** Yields all entries of a cluster, and then its changes until the call is cancelled. */
  async *watch(
    table: AffiliateTable,
    cluster: string,
    onCancel: (callback: () => void) => void,
  ): AsyncGenerator<WatchMessage> {
    const [changed, dropped] = [new Set<string>(), new Set<string>()];
    const watcher: Watcher = { changed, dropped, failure: undefined, wake: () => {} };
    const watchers = this.#byCluster.get(cluster) ?? new Set();
    this.#byCluster.set(cluster, watchers.add(watcher));
    const leave = (): void => {
      if (watchers.delete(watcher) && watchers.size === 0) this.#byCluster.delete(cluster);
      watcher.wake();
    };
    onCancel(leave);
    try {
      yield { affiliates: table.list(cluster), deleted: false };
      while (watchers.has(watcher)) {
        if (watcher.failure !== undefined) throw watcher.failure;
        if (dropped.size > 0) {
          yield { affiliates: drain(dropped).map((id) => ({ id })), deleted: true };
        } else if (changed.size > 0) {
          const affiliates = drain(changed).flatMap((id) => table.get(cluster, id) ?? []);
          if (affiliates.length > 0) yield { affiliates, deleted: false };
        } else await new Promise<void>((resolve) => watcher.wake = resolve);
      }
    } finally {
      leave();
    }
  }
}

function drain(ids: Set<string>): string[] {
  const all = [...ids];
  ids.clear();
  return all;
}
