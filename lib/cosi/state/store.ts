// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The interface of the storage backends that persist the state. All resources are served from
 * memory, so a store is read once at startup and then only written.
 *
 * @module
 */

import type { Kind, Ref } from "../resource.ts";
import type { Epoch } from "./bookmark.ts";
import type { RawResource } from "./raw_resource.ts";

/** A change of one resource. */
export interface StoreChange {
  readonly ref: Ref;
  /** The resource to store; `undefined` for a deletion. */
  readonly resource: RawResource | undefined;
  /** The position of the change in the history of the state. */
  readonly revision: number;
  /** The version that is stored before the change, 0 for none. */
  readonly storedVersion: number;
}

/** Changes that become durable together or not at all. No ID occurs twice. */
export interface StoreBatch {
  readonly changes: readonly StoreChange[];
  /** The revision of the state after this batch. */
  readonly revision: number;
  /** The epochs to store, set once at startup. The store then also records the current format. */
  readonly epochs?: readonly Epoch[];
  /** The format to record with the epochs, if not the current one. Only for an import into etcd. */
  readonly format?: number;
  /** Records that all records are now encrypted with the current key. */
  readonly keyRotated?: boolean;
  /** If the store refuses the batch, `write_outage.ts` stores it later. */
  readonly isDeferrable?: boolean;
}

/** The default size limits of one batch, which keep each commit short. */
export const BATCH_LIMITS = { changes: 1024, bytes: 4 << 20 };

/** By how much a change alters the number of stored resources. It may delete one never stored. */
export function countDelta(exists: boolean, remains: boolean): number {
  return Number(remains) - Number(exists);
}

/** The content of a store at startup. */
export interface StoreImage {
  /** The format version of the stored state; absent for a store that persists nothing. */
  readonly format?: number;
  /** The revision of the state at its last commit, 0 for an empty one. */
  readonly revision: number;
  readonly epochs: readonly Epoch[];
  /** The revision of the last change of each kind, including kinds that are now empty. */
  readonly kinds: readonly (Kind & { readonly revision: number })[];
  /** All resources, in batches small enough not to block the event loop. */
  readonly resources: AsyncIterable<readonly RawResource[]>;
  /** Reads some types ahead of `resources`, which includes them too. */
  readonly readTypes?:
    | ((types: ReadonlySet<string>) => Promise<readonly RawResource[]>)
    | undefined;
}

/** A backing store. */
export interface Store {
  /** Whether commits are synchronous, because the store persists nothing. */
  readonly immediate: boolean;
  /** The size limits of a batch. A single change may exceed them, and the store may reject it. */
  readonly batchLimits?: { readonly changes: number; readonly bytes: number };
  /**
   * Reads the whole store. If any part is unreadable, throws an error with advice: a state is never
   * loaded partially.
   */
  load(): Promise<StoreImage>;
  /**
   * Makes a batch durable. Calls must not overlap.
   *
   * After a `resourceExhausted`, `unavailable` or `invalidArgument` error, no part of the batch was
   * or will be stored, and the store remains usable. After any other error, the stored content is
   * unknown, and the state must be reopened.
   */
  commit(batch: StoreBatch): Promise<void>;
  /** Whether another server may have taken over the store. Absent if none can. */
  isFenced?(): boolean;
  /** Erases overwritten data from the storage. */
  compact?(): Promise<void>;
  /** Waits for running commits and then releases the store. */
  close(): Promise<void>;
}

/** Wraps a store and overrides some of its methods. */
export function extendStore(inner: Store, own: Partial<Store>): Store {
  return {
    immediate: inner.immediate,
    ...(inner.batchLimits === undefined ? {} : { batchLimits: inner.batchLimits }),
    ...(inner.compact === undefined ? {} : { compact: inner.compact.bind(inner) }),
    isFenced: () => inner.isFenced?.() ?? false,
    load: () => inner.load(),
    commit: (batch) => inner.commit(batch),
    close: () => inner.close(),
    ...own,
  };
}

/** Wraps a store so that closing it also closes a dependency. */
export function closeAfter(store: Store, needed: { close(): Promise<void> }): Store {
  return extendStore(store, {
    async close() {
      try {
        await store.close();
      } finally {
        await needed.close();
      }
    },
  });
}
