// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The write pipeline: validate, persist, apply in memory, notify watchers, acknowledge.
 *
 * Writes that arrive during a commit form the next batch. Writes to the same ID are serialized, so
 * each is validated against the result of the previous one.
 *
 * @module
 */

import { CodedError, codeOf } from "../../base/errors.ts";
import { StringTable } from "../../base/string_table.ts";
import { BATCH_LIMITS, type Store } from "./store.ts";
import type { KindTable } from "./kind_table.ts";
import type { RawResource } from "./raw_resource.ts";
import { settleInSlices } from "./slices.ts";
import { isWriteRefused } from "./write_outage.ts";

/**
 * Validates a write. Returns the new resource, `undefined` to delete, or `stored` for no change.
 */
export type Decide = (stored: RawResource | undefined) => RawResource | undefined;

/** A validated change. */
export interface Change {
  readonly table: KindTable;
  readonly id: string;
  readonly stored: RawResource | undefined;
  readonly next: RawResource | undefined;
  revision: number;
}

interface Write {
  readonly table: KindTable;
  readonly id: string;
  readonly decide: Decide;
  readonly isDeferrable: boolean;
  resolve(next: RawResource | undefined): void;
  reject(error: unknown): void;
}

interface Pending extends Change {
  readonly write: Write;
}

/** Error codes that mean that the store rejected the whole batch and is still usable. */
const REFUSALS: ReadonlySet<string> = new Set([
  "resourceExhausted",
  "unavailable",
  "invalidArgument",
]);

export interface CommitQueueOptions {
  readonly store: Store;
  /** The revision of the last change. */
  readonly revision: number;
  /** Makes changes visible and publishes them; in the order of their revisions. */
  readonly apply: (changes: readonly Change[]) => void;
  /** Called once when the store fails permanently. */
  readonly onFailure: (error: unknown) => void;
  readonly isDeferrable: (type: string) => boolean;
}

/** Queues writes and acknowledges them when they are durable. */
export class CommitQueue {
  readonly #options: CommitQueueOptions;
  #revision: number;
  #pending: Pending[] = [];
  #running: Promise<void> | undefined;
  #acknowledged = Promise.resolve();
  #stopped: CodedError | undefined;
  /** Writes that wait for an in-flight write to the same resource, by kind and ID. */
  readonly #busy = new Map<KindTable, StringTable<Write[]>>();

  constructor(options: CommitQueueOptions) {
    this.#options = options;
    this.#revision = options.revision;
  }

  /** The last revision that was assigned to a change. */
  get revision(): number {
    return this.#revision;
  }

  /** Submits a write. The result is available once the write is durable and visible. */
  submit(
    table: KindTable,
    id: string,
    decide: Decide,
    isDeferrable = false,
  ): RawResource | undefined | Promise<RawResource | undefined> {
    if (table.ephemeral || this.#options.store.immediate) return this.#writeNow(table, id, decide);
    return new Promise((resolve, reject) => {
      table.writers++;
      const write: Write = {
        table,
        id,
        decide,
        isDeferrable: isDeferrable && this.#options.isDeferrable(table.type),
        resolve(next) {
          table.writers--;
          resolve(next);
        },
        reject(error) {
          table.writers--;
          reject(error);
        },
      };
      const waiting = this.#busy.get(table)?.get(id);
      if (waiting === undefined) this.#begin(write);
      else waiting.push(write);
    });
  }

  /** A synchronous write, for data that is not persisted. */
  #writeNow(table: KindTable, id: string, decide: Decide): RawResource | undefined {
    if (this.#stopped !== undefined) throw this.#stopped;
    const stored = table.get(id);
    const next = decide(stored);
    if (next === stored) return next;
    this.#options.apply([{ table, id, stored, next, revision: ++this.#revision }]);
    return next;
  }

  /** Refuses new writes and waits for the in-flight writes. */
  async close(): Promise<void> {
    this.#stopped ??= new CodedError(
      "unavailable",
      "Cannot write the resource: the state store is closed",
    );
    while (this.#running !== undefined) await this.#running;
    await this.#acknowledged;
  }

  /** Validates a write. Returns true if it was queued for the store. */
  #begin(write: Write): boolean {
    const { table, id, decide } = write;
    const stored = table.get(id);
    let next: RawResource | undefined;
    try {
      if (this.#stopped !== undefined) throw this.#stopped;
      next = decide(stored);
    } catch (error) {
      write.reject(error);
      return false;
    }
    const change = { table, id, stored, next, revision: 0, write };
    if (next === stored) {
      write.resolve(next);
      return false;
    }
    this.#holdBack(table, id);
    this.#pending.push(change);
    if (this.#running === undefined) this.#running = this.#run();
    return true;
  }

  #holdBack(table: KindTable, id: string): void {
    let byId = this.#busy.get(table);
    if (byId === undefined) this.#busy.set(table, byId = new StringTable());
    if (byId.get(id) === undefined) byId.set(id, []);
  }

  /** Starts the next write that was waiting for this resource. */
  #release(table: KindTable, id: string): void {
    const byId = this.#busy.get(table);
    const waiting = byId?.get(id);
    if (byId === undefined || waiting === undefined) return;
    for (let write = waiting.shift(); write !== undefined; write = waiting.shift()) {
      if (this.#begin(write)) return;
    }
    byId.delete(id);
    if (byId.size === 0) this.#busy.delete(table);
  }

  async #run(): Promise<void> {
    // Yield once, so that concurrent writers share the first batch.
    await undefined;
    while (this.#pending.length > 0) await this.#commit(this.#takeBatch());
    this.#running = undefined;
  }

  #takeBatch(): Pending[] {
    const limits = this.#options.store.batchLimits ?? BATCH_LIMITS;
    let bytes = 0;
    let count = 0;
    for (const { next } of this.#pending) {
      bytes += next?.messageSize ?? 0;
      if (count > 0 && (count === limits.changes || bytes > limits.bytes)) break;
      count++;
    }
    const batch = this.#pending.slice(0, count);
    this.#pending = this.#pending.slice(count);
    for (const change of batch) change.revision = ++this.#revision;
    return batch;
  }

  async #commit(batch: readonly Pending[]): Promise<void> {
    const isDeferrable = batch.every(({ write }) => write.isDeferrable);
    try {
      await this.#options.store.commit({
        isDeferrable,
        revision: batch[batch.length - 1]?.revision ?? this.#revision,
        changes: batch.map(({ table, id, stored, next, revision }) => ({
          ref: { namespace: table.namespace, type: table.type, id },
          resource: next,
          revision,
          storedVersion: stored?.metadata.version ?? 0,
        })),
      });
    } catch (error) {
      // One invalid change must not fail the rest of its batch.
      if (codeOf(error) === "invalidArgument" && batch.length > 1) {
        for (const change of batch) await this.#commit([change]);
        return;
      }
      const kept = batch.filter(({ write }) => write.isDeferrable && isWriteRefused(error));
      const isRetried = kept.length > 0 && !isDeferrable;
      this.#failed(isRetried ? batch.filter(({ write }) => !write.isDeferrable) : batch, error);
      if (isRetried) await this.#commit(kept);
      return;
    }
    this.#options.apply(batch);
    this.#acknowledged = this.#acknowledge(batch, this.#acknowledged);
  }

  /** Acknowledges the writes of a batch while the next batch is committed. */
  async #acknowledge(batch: readonly Pending[], before: Promise<void>): Promise<void> {
    await before;
    await settleInSlices(batch, ({ write, next, table, id }) => {
      write.resolve(next);
      this.#release(table, id);
    });
  }

  #failed(batch: readonly Pending[], error: unknown): void {
    if (!REFUSALS.has(codeOf(error) ?? "")) {
      const broken = new CodedError(
        "unavailable",
        "Cannot write the resource: the state store failed",
        {
          cause: error,
        },
      );
      const first = this.#stopped === undefined;
      this.#stopped = broken;
      for (const { write } of this.#pending) write.reject(broken);
      batch = [...batch, ...this.#pending];
      this.#pending = [];
      if (first) this.#options.onFailure(error);
      error = broken;
    }
    for (const { write } of batch) write.reject(error);
    for (const { table, id } of batch) this.#release(table, id);
  }
}
