// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Carries the state through a time in which its store refuses writes, as on a full disk.
 *
 * An ordinary write is refused. A deferrable one takes effect in memory, and is stored before any
 * later write. Whenever the store counts as writable, everything visible is therefore durable.
 *
 * Meanwhile, a controller makes no call unless it declares `actsWhileReadOnly`.
 *
 * @module
 */

import type { Clock } from "../../base/clock.ts";
import { CodedError, codeOf, detailOf, formatError } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { Epoch } from "./bookmark.ts";
import type { State, Writability, WriteOptions } from "./state.ts";
import { extendStore, type Store, type StoreBatch, type StoreChange } from "./store.ts";

/** The writability of a store that persists nothing. */
export const ALWAYS_WRITABLE: Writability = {
  refusal: () => undefined,
  whenWritable: () => Promise.resolve(),
};

/** Whether an error, or one of its causes, says that the store has stored nothing and is intact. */
export function isWriteRefused(error: unknown): boolean {
  return detailOf(error, "isWriteRefused") === true;
}

const WRITES: ReadonlySet<PropertyKey> = new Set<keyof State | "createNow" | "updateNow">(
  ["create", "createNow", "update", "updateNow", "teardown", "destroy", "teardownAndDestroy"],
);

/** A view of the state whose writes are all {@link WriteOptions.isDeferrable deferrable}. */
export function deferring<S extends State>(state: S): S {
  const members = new Map<PropertyKey, unknown>();
  const memberOf = (name: PropertyKey): unknown => {
    const member: unknown = Reflect.get(state, name);
    if (typeof member !== "function") return member;
    if (!WRITES.has(name)) return member.bind(state);
    return (subject: unknown, options?: WriteOptions): unknown =>
      member.call(state, subject, { ...options, isDeferrable: true });
  };
  return new Proxy(state, {
    get: (_, name) => members.get(name) ?? members.set(name, memberOf(name)).get(name),
  });
}

/** How often an empty commit tests a store that refuses writes, in ms. */
const PROBE_MS = 2_000;

interface OutageOptions {
  readonly clock: Clock;
  readonly log: Logger;
  /** Called if a probe finds that the store has failed permanently. */
  readonly onFailure: (error: unknown) => void;
}

/** Wraps a store, and keeps the deferrable batches that it refuses. */
export class WriteOutage implements Writability {
  readonly store: Store;
  readonly #inner: Store;
  readonly #options: OutageOptions;
  readonly #closing = new AbortController();
  /** The last unsaved change of each resource, in the order of their revisions. */
  readonly #unsaved = new Map<string, StoreChange>();
  #epochs: readonly Epoch[] = [];
  #storedEpochs: "current" | "outdated" | "erased" = "current";
  #storedRevision = 0;
  #revision = 0;
  #refusal: CodedError | undefined;
  #ended = Promise.withResolvers<void>();
  #probe: Promise<void> | undefined;
  #isProbing = false;
  #commits = 0;
  #failure: { readonly error: unknown } | undefined;

  constructor(inner: Store, options: OutageOptions) {
    this.#inner = inner;
    this.#options = options;
    this.store = extendStore(inner, {
      commit: (batch) => this.#commit(batch),
      close: () => this.#close(),
    });
  }

  refusal(): CodedError | undefined {
    return this.#refusal;
  }

  whenWritable(): Promise<void> {
    return this.#refusal === undefined ? Promise.resolve() : this.#ended.promise;
  }

  async #commit(batch: StoreBatch): Promise<void> {
    this.#commits++;
    try {
      if (this.#probe !== undefined) await this.#probe;
      this.#revision = batch.revision;
      if (batch.epochs !== undefined) {
        [this.#epochs, this.#storedRevision] = [batch.epochs, batch.revision];
      }
      await this.#write(batch);
    } catch (error) {
      if (!batch.isDeferrable || !isWriteRefused(error)) throw error;
      this.#keep(batch);
    } finally {
      this.#commits--;
    }
  }

  #keep({ changes, epochs }: StoreBatch): void {
    if (epochs !== undefined) this.#storedEpochs = "outdated";
    for (const change of changes) {
      const key = keyOf(change);
      const { storedVersion } = this.#unsaved.get(key) ?? change;
      this.#unsaved.delete(key);
      this.#unsaved.set(key, { ...change, storedVersion });
    }
  }

  async #write(batch: StoreBatch): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure.error;
    try {
      if (this.#refusal !== undefined) await this.#flush();
      await this.#inner.commit(batch);
      this.#storedRevision = batch.revision;
    } catch (error) {
      const code = codeOf(error);
      if (code === "resourceExhausted" || code === "unavailable") throw this.#refuse(code, error);
      if (code !== "invalidArgument") this.#failure = { error };
      throw error;
    }
    if (this.#refusal === undefined) return;
    this.#options.log.info("state store accepts writes again");
    this.#refusal = undefined;
    this.#ended.resolve();
    this.#ended = Promise.withResolvers();
  }

  /**
   * Stores the unsaved changes, in one transaction if the store allows that. Several transactions
   * pass through states that no watcher has seen, so no bookmark is valid before the last one.
   */
  async #flush(): Promise<void> {
    while (this.#unsaved.size > 0 || this.#storedEpochs !== "current") {
      const changes = firstBatchOf(this.#unsaved.values(), this.#inner.batchLimits);
      const isLast = changes.length === this.#unsaved.size;
      if (!isLast && this.#storedEpochs !== "erased") {
        this.#storedEpochs = "outdated";
        await this.#inner.commit({ changes: [], revision: this.#storedRevision, epochs: [] });
        this.#storedEpochs = "erased";
      }
      const revision = changes.at(-1)?.revision ?? this.#storedRevision;
      const epochs = isLast && this.#storedEpochs !== "current" && { epochs: this.#epochs };
      await this.#inner.commit({ changes, revision, ...epochs }).catch((cause) => {
        if (codeOf(cause) !== "invalidArgument") throw cause;
        throw new CodedError("internal", "Cannot store a deferred change", { cause });
      });
      this.#storedRevision = revision;
      if (isLast) this.#storedEpochs = "current";
      for (const change of changes) this.#unsaved.delete(keyOf(change));
    }
  }

  #refuse(code: CodedError["code"], error: unknown): CodedError {
    if (this.#refusal === undefined) {
      this.#options.log.error("state store refuses writes", { error });
    }
    if (!this.#isProbing) void this.#keepProbing();
    const details = { isWriteRefused: true };
    return this.#refusal = new CodedError(code, formatError(error), { details });
  }

  async #keepProbing(): Promise<void> {
    const { signal } = this.#closing;
    this.#isProbing = true;
    do {
      await this.#options.clock.sleep(PROBE_MS, signal);
      if (signal.aborted || this.#refusal === undefined || this.#commits > 0) continue;
      await (this.#probe = this.#write({ changes: [], revision: this.#revision }).catch((error) => {
        if (!isWriteRefused(error)) this.#options.onFailure(error);
      }));
      this.#probe = undefined;
    } while (!signal.aborted && this.#refusal !== undefined && this.#failure === undefined);
    this.#isProbing = false;
  }

  async #close(): Promise<void> {
    this.#closing.abort();
    await this.#probe;
    if (this.#refusal !== undefined && this.#failure === undefined) {
      await this.#flush().catch(() => {/* The next start derives these changes again. */});
    }
    await this.#inner.close();
  }
}

function firstBatchOf(all: Iterable<StoreChange>, limits: Store["batchLimits"]): StoreChange[] {
  if (limits === undefined) return [...all];
  const changes: StoreChange[] = [];
  let bytes = 0;
  for (const change of all) {
    bytes += change.resource?.messageSize ?? 0;
    if (changes.length > 0 && (changes.length === limits.changes || bytes > limits.bytes)) break;
    changes.push(change);
  }
  return changes;
}

function keyOf({ ref: { namespace, type, id } }: StoreChange): string {
  return `${namespace}\0${type}\0${id}`;
}
