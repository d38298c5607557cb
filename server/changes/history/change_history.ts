// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the history of recent changes by clients, so that they can be shown and reverted.
 *
 * Config patches contain passwords, so the history is kept in the encrypted state and not in the
 * audit log. It is written asynchronously in batches, so it does not delay clients.
 *
 * @module
 */

import { earliestMs, latestMs, type TimeSource } from "../../../lib/base/clock.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { listResources, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import type { PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { ChangePage } from "../../../resources/system/server.ts";
import { findSurplus, type PageSize } from "./retention.ts";

/**
 * Changes in the history of a cluster. The oldest changes of a quota are removed first.
 *
 * @limit Server
 */
const MAX_ENTRIES = 5_000;
/** Size of the history of a cluster. @limit Server */
const MAX_BYTES = 8 << 20;

/**
 * Size of all histories. Deleted clusters and users keep their quota until it expires.
 *
 * @limit Server
 */
const MAX_TOTAL_BYTES = 128 << 20;

/** The size limit of one change and of one page, because etcd accepts only 1.5 MiB per request. */
const PAGE_BYTES = 512 << 10;

function sizeOf({ before, after, id, type, actor }: PastChange): number {
  let bytes = id.length + type.length + actor.length;
  for (const content of [before, after]) {
    if (content === undefined) continue;
    bytes += content.protoSpec.length +
      JSON.stringify([content.labels, content.annotations]).length;
  }
  return bytes;
}

/** Each cluster has its own quota. A change outside any one cluster counts against its author. */
function quotaOf({ cluster, actor }: PastChange): string {
  return cluster === "" ? `actor ${actor}` : `cluster ${cluster}`;
}

/** The unsaved changes of one quota, oldest first. */
interface Queue {
  readonly entries: Map<bigint, { readonly change: PastChange; readonly bytes: number }>;
  bytes: number;
}

function dequeue(queue: Queue, number: bigint): void {
  queue.bytes -= queue.entries.get(number)?.bytes ?? 0;
  queue.entries.delete(number);
}

function paginate({ entries }: Queue): PastChange[][] {
  const pages: PastChange[][] = [];
  let free = -1;
  for (const { change, bytes } of entries.values()) {
    if (bytes > free) {
      pages.push([]);
      free = PAGE_BYTES;
    }
    pages.at(-1)?.push(change);
    free -= bytes;
  }
  return pages;
}

/** The history of changes, including those that are not saved yet. */
export class ChangeHistory {
  readonly #state: StateCore;
  readonly #clock: TimeSource;
  readonly #retentionMs: number;
  readonly #maxTotalBytes: number;
  readonly #unsaved = new Map<string, Queue>();
  /** Called with each new change. */
  onAdd: (change: PastChange) => void = () => {};
  #lastNumber: bigint;
  #prunesAtMs = 0;

  constructor(
    state: StateCore,
    clock: TimeSource,
    retentionMs: number,
    maxTotalBytes = MAX_TOTAL_BYTES,
  ) {
    this.#maxTotalBytes = maxTotalBytes;
    this.#state = state;
    this.#clock = clock;
    this.#retentionMs = retentionMs;
    this.#lastNumber = this.list()[0]?.number ?? 0n;
  }

  /** Assigns a number and a time to a change, and queues it for saving. */
  add(change: PastChange): void {
    change.timeMs = latestMs(this.#clock);
    // Numbers derive from the clock, so that a link never points to a different change after a
    // restore.
    const byTime = BigInt(Math.floor(change.timeMs)) * 1000n;
    change.number = this.#lastNumber = byTime > this.#lastNumber ? byTime : this.#lastNumber + 1n;
    let bytes = sizeOf(change);
    if (bytes > PAGE_BYTES) {
      change.before = change.after = undefined;
      bytes = sizeOf(change);
    }
    const queue: Queue = this.#unsaved.get(quotaOf(change)) ?? { entries: new Map(), bytes: 0 };
    this.#unsaved.set(quotaOf(change), queue);
    queue.entries.set(change.number, { change, bytes });
    queue.bytes += bytes;
    for (const oldest of queue.entries.keys()) {
      if (queue.entries.size <= MAX_ENTRIES && queue.bytes <= MAX_BYTES) break;
      dequeue(queue, oldest);
    }
    this.onAdd(change);
  }

  /** Lists all changes, newest first. */
  list(): PastChange[] {
    const stored = listResources(this.#state, ChangePage).flatMap(({ spec }) => spec.changes);
    const unsaved = [...this.#unsaved.values()].flatMap(paginate).flat();
    // A change is in both lists while its page is being written.
    const byNumber = new Map([...stored, ...unsaved].map((change) => [change.number, change]));
    return [...byNumber.values()].sort((a, b) => a.number < b.number ? 1 : -1);
  }

  /** Stores new changes and removes those that expired or exceed their quota. Not reentrant. */
  async save(): Promise<void> {
    const queues = [...this.#unsaved];
    for (const [quota, queue] of queues) {
      for (const changes of paginate(queue)) {
        const id = String(changes[0]?.number).padStart(20, "0");
        await putResource(this.#state, ChangePage, { id, spec: { changes } });
        for (const { number } of changes) dequeue(queue, number);
      }
      if (queue.entries.size === 0) this.#unsaved.delete(quota);
    }
    if (queues.length > 0 || earliestMs(this.#clock) >= this.#prunesAtMs) await this.#prune();
  }

  async #prune(): Promise<void> {
    const pages = this.#state.snapshot(ChangePage).toReversed().flatMap((page): PageSize[] => {
      const { changes, events } = page.decode(ChangePage.schema);
      if (events !== undefined) return [];
      const { id } = page.metadata;
      // Earlier releases wrote pages with changes of several clusters; only age removes those.
      const [only = "", another] = new Set(changes.map(quotaOf));
      return [{
        id,
        quota: another === undefined ? only : id,
        count: changes.length,
        bytes: page.protoSpec.length,
        endMs: this.#retentionMs > 0 ? (changes[0]?.timeMs ?? 0) + this.#retentionMs : -Infinity,
      }];
    });
    const limits = { count: MAX_ENTRIES, bytes: MAX_BYTES, totalBytes: this.#maxTotalBytes };
    const { ids, nextMs } = findSurplus(pages, limits, earliestMs(this.#clock));
    for (const id of ids) await removeResource(this.#state, ChangePage, id);
    this.#prunesAtMs = nextMs;
  }
}
