// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps the last changes of clients, so that they can be shown and taken back.
 *
 * Patches hold passwords, so the contents lie in the state, under its key, and not in the audit log.
 * They are written some at a time and after the fact: no client waits for that.
 *
 * @module
 */

import type { Clock } from "../../base/clock.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import { listResources, putResource, removeResource } from "../../cosi/typed.ts";
import type { PastChange } from "../../proto/gen/batuta/history_pb.ts";
import { ChangePage } from "../../resources/system/change_page.ts";

/** The most that is kept; the oldest goes first. */
const MAX_CHANGES = 5_000;
const MAX_BYTES = 8 << 20;

/** Of one change and of one page: etcd takes 1.5 MiB in a request. */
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

/** The changes, stored or about to be. */
export class ChangeBook {
  readonly #state: StateCore;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #retentionMs: number;
  /** By number, the oldest first. */
  readonly #unsaved = new Map<bigint, { readonly change: PastChange; readonly bytes: number }>();
  #unsavedBytes = 0;
  #lastNumber: bigint;
  #prunesAtMs = 0;

  constructor(state: StateCore, clock: Pick<Clock, "nowMs">, retentionMs: number) {
    this.#state = state;
    this.#clock = clock;
    this.#retentionMs = retentionMs;
    this.#lastNumber = this.list()[0]?.number ?? 0n;
  }

  /** Gives a change its number and time, and keeps it. */
  add(change: PastChange): void {
    change.timeMs = this.#clock.nowMs();
    // By the clock, so that a link to a change never leads to another one after a restore.
    const byTime = BigInt(Math.floor(change.timeMs)) * 1000n;
    change.number = this.#lastNumber = byTime > this.#lastNumber ? byTime : this.#lastNumber + 1n;
    let bytes = sizeOf(change);
    if (bytes > PAGE_BYTES) {
      change.before = change.after = undefined;
      bytes = sizeOf(change);
    }
    this.#unsaved.set(change.number, { change, bytes });
    this.#unsavedBytes += bytes;
    for (const oldest of this.#unsaved.keys()) {
      if (this.#unsaved.size <= MAX_CHANGES && this.#unsavedBytes <= MAX_BYTES) break;
      this.#forget(oldest);
    }
  }

  #forget(number: bigint): void {
    this.#unsavedBytes -= this.#unsaved.get(number)?.bytes ?? 0;
    this.#unsaved.delete(number);
  }

  /** The newest first. */
  list(): PastChange[] {
    return listResources(this.#state, ChangePage).flatMap(({ spec }) => spec.changes)
      .filter(({ number }) => !this.#unsaved.has(number))
      .concat([...this.#unsaved.values()].map(({ change }) => change)).reverse();
  }

  /** Stores what was added, and removes what is too old or too much. One call at a time. */
  async save(): Promise<void> {
    const pages: PastChange[][] = [];
    let room = 0;
    for (const { change, bytes } of this.#unsaved.values()) {
      if (bytes > room) {
        pages.push([]);
        room = PAGE_BYTES;
      }
      pages.at(-1)?.push(change);
      room -= bytes;
    }
    for (const changes of pages) {
      const id = String(changes[0]?.number).padStart(20, "0");
      await putResource(this.#state, ChangePage, { id, spec: { changes } });
      for (const { number } of changes) this.#forget(number);
    }
    if (pages.length > 0 || this.#clock.nowMs() >= this.#prunesAtMs) await this.#prune();
  }

  async #prune(): Promise<void> {
    let [count, bytes, nextMs] = [0, 0, Infinity];
    for (const page of this.#state.snapshot(ChangePage).toReversed()) {
      const { changes } = page.decode(ChangePage.schema);
      const endMs = (changes[0]?.timeMs ?? 0) + this.#retentionMs;
      if (count < MAX_CHANGES && bytes < MAX_BYTES && endMs > this.#clock.nowMs()) nextMs = endMs;
      else await removeResource(this.#state, ChangePage, page.metadata.id);
      count += changes.length;
      bytes += page.protoSpec.length;
    }
    this.#prunesAtMs = nextMs;
  }
}
