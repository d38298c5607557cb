// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Caches the authorizer's decisions about tokens in the proxy's thread.
 *
 * A decision is current until its lease ends or the generation changes. The generation is a counter
 * in shared memory, which the main thread increments before it acknowledges a change of permissions.
 * The lease covers a main thread that hangs: it stores no audit events, and may have lost the state
 * to a standby.
 *
 * @module
 */

import type { Awaitable } from "../../../lib/base/awaitable.ts";
import { type Failure, fromFailure, toFailure } from "../../../lib/base/port_calls.ts";
import type { Admission } from "./admission.ts";

/** The decisions of one moment, by token ID. */
export interface Decided {
  readonly generation: number;
  readonly timeMs: number;
  readonly tokens: ReadonlyMap<string, Admission | Failure>;
}

export interface DecisionsOptions {
  /** Asks the main thread. */
  readonly decide: (tokenIds: readonly string[]) => Promise<Decided>;
  readonly generation: Int32Array;
  readonly nowMs: () => number;
}

interface Entry extends Omit<Decided, "tokens"> {
  readonly admission: Admission;
  usedMs: number;
}

/** How long a decision may be used. */
export const LEASE_MS = 1_000;

/** How long the lease of an unused token is renewed, so that its next request need not wait. */
const KEPT_MS = 30_000;

/** Decides about tokens, in the main thread. */
export function decideTokens(
  tokenIds: readonly string[],
  admit: (tokenId: string) => Admission,
  { generation, nowMs }: Omit<DecisionsOptions, "decide">,
): Decided {
  const timeMs = nowMs();
  const tokens = new Map<string, Admission | Failure>();
  for (const id of tokenIds) {
    try {
      tokens.set(id, admit(id));
    } catch (error) {
      tokens.set(id, toFailure(error));
    }
  }
  return { generation: Atomics.load(generation, 0), timeMs, tokens };
}

/** The cache. It holds no refusals, so unknown tokens cannot fill it. */
export class Decisions {
  readonly #options: DecisionsOptions;
  readonly #entries = new Map<string, Entry>();
  /** The tokens of the next call. Only one call is pending, however many clients wait. */
  readonly #wanted = new Set<string>();
  #next: Promise<Decided> | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(options: DecisionsOptions) {
    this.#options = options;
  }

  /** The current decision. Without one, waits for the main thread, and rejects if it refuses. */
  admit(tokenId: string): Awaitable<Admission> {
    const entry = this.#entries.get(tokenId);
    if (entry !== undefined) {
      const { admission, timeMs, generation } = entry;
      const nowMs = entry.usedMs = this.#options.nowMs();
      const isLeased = timeMs <= nowMs && nowMs < Math.min(timeMs + LEASE_MS, admission.expiresMs);
      if (isLeased && generation === Atomics.load(this.#options.generation, 0)) return admission;
    }
    return this.#ask(tokenId).then(({ tokens }) => {
      const decision = tokens.get(tokenId) ?? toFailure("The authorizer skipped a token");
      if ("text" in decision) throw fromFailure(decision);
      return decision;
    });
  }

  /** The last decision about a token in use, current or not; `undefined` after a refusal. */
  findLast(tokenId: string): Admission | undefined {
    const entry = this.#entries.get(tokenId);
    if (entry !== undefined) entry.usedMs = this.#options.nowMs();
    return entry?.admission;
  }

  /** Renews the leases of the tokens that were in use at a recent time, and forgets the others. */
  renew(atMs: number): void {
    for (const [id, { usedMs }] of this.#entries) {
      if (atMs - usedMs > KEPT_MS) this.#entries.delete(id);
      else void this.#ask(id);
    }
  }

  #ask(tokenId: string): Promise<Decided> {
    this.#wanted.add(tokenId);
    if (this.#next === undefined) {
      this.#next = this.#last.then(() => this.#call());
      this.#last = this.#next.catch(() => {});
    }
    return this.#next;
  }

  async #call(): Promise<Decided> {
    const ids = [...this.#wanted];
    this.#wanted.clear();
    this.#next = undefined;
    const decided = await this.#options.decide(ids);
    const { generation, timeMs, tokens } = decided;
    for (const [id, admission] of tokens) {
      const usedMs = this.#entries.get(id)?.usedMs ?? this.#options.nowMs();
      if ("text" in admission) this.#entries.delete(id);
      else this.#entries.set(id, { admission, generation, timeMs, usedMs });
    }
    return decided;
  }
}
