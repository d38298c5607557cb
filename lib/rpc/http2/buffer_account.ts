// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Counts the bytes buffered for a peer against the per-connection and server-wide memory limits.
 *
 * @module
 */

import type { Limits } from "./limits.ts";

/** The memory budget for buffered bytes that all connections of a server share. */
export interface BufferBudget {
  /** Bytes that were received and are not yet fully processed. */
  heldBytes: number;
  readonly maxHeldBytes: number;
  /** Waiting to be sent. */
  unsentBytes: number;
  readonly maxUnsentBytes: number;
}

/** The buffered bytes of one connection. */
export class BufferAccount {
  readonly #limits: Limits;
  readonly #budget: BufferBudget;
  #heldBytes = 0;
  #unsentBytes = 0;
  /** Whether the peer has authenticated. */
  isTrusted = false;

  constructor(limits: Limits, budget: BufferBudget) {
    this.#limits = limits;
    this.#budget = budget;
  }

  /** Reserves memory for received bytes. Returns `false` if that would exceed a limit. */
  hold(bytes: number): boolean {
    const reserved = this.isTrusted ? 0 : this.#limits.reservedBufferBytes;
    if (
      this.#heldBytes + bytes > this.#limits.maxConnectionBufferBytes ||
      this.#budget.heldBytes + bytes > this.#budget.maxHeldBytes - reserved
    ) return false;
    this.#heldBytes += bytes;
    this.#budget.heldBytes += bytes;
    return true;
  }

  /** Releases memory that `hold` reserved. */
  unhold(bytes: number): void {
    this.#heldBytes -= bytes;
    this.#budget.heldBytes -= bytes;
  }

  /** Counts bytes that are queued for sending. A negative number releases them. */
  noteUnsent(bytes: number): void {
    this.#unsentBytes += bytes;
    this.#budget.unsentBytes += bytes;
  }

  /** Whether a reply of this size can be queued without exceeding the limits on unsent bytes. */
  mayWait(bytes: number): boolean {
    return this.#unsentBytes + bytes <= this.#limits.maxConnectionUnsentBytes &&
      this.#budget.unsentBytes + bytes <= this.#budget.maxUnsentBytes;
  }
}
