// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tracks teardowns and deletions that are submitted, but that readers may not see yet. @module */

import type { Ref } from "../resource.ts";

/** The removals that wait for the store. */
export class PendingRemovals {
  readonly #refs = new Map<Promise<unknown>, Ref>();

  /** Counts a removal until its write succeeds or fails, and returns that write. */
  track<T>(ref: Ref, write: T): T {
    if (write instanceof Promise) {
      this.#refs.set(write, ref);
      const forget = () => this.#refs.delete(write);
      write.then(forget, forget);
    }
    return write;
  }

  has({ namespace, type, id }: Ref): boolean {
    return this.#refs.values()
      .some((ref) => ref.id === id && ref.type === type && ref.namespace === namespace);
  }
}
