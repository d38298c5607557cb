// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * An in-memory store of short-lived values under random IDs, such as pending logins and challenges.
 *
 * Unauthenticated clients can add values, so the size is limited. When the store is full, the
 * client with the most entries loses its oldest, so a flood from one address evicts only its own
 * entries.
 *
 * @module
 */

import { createHash, randomBytes } from "node:crypto";
import type { Clock } from "../../lib/base/clock.ts";

const MAX_TICKETS = 1000;

interface Ticket<T> {
  readonly value: T;
  readonly holder: string;
  readonly untilMs: number;
}

/** 256 random bits, as text for a URL or a cookie. */
export function newToken(): string {
  return randomBytes(32).toString("base64url");
}

/** The stored form of a token. Tokens are too long to guess, so a fast hash is enough. */
export function hashOf(token: string): string {
  return createHash("sha256").update(token).digest("base64url");
}

/** Stores values that all have the same lifetime. */
export class Tickets<T> {
  // Ordered by expiry.
  readonly #all = new Map<string, Ticket<T>>();
  readonly #clock: Clock;
  readonly #lifetimeMs: number;

  constructor(clock: Clock, lifetimeMs: number) {
    this.#clock = clock;
    this.#lifetimeMs = lifetimeMs;
  }

  /** Stores a value for a client, such as a source address, and returns the value's ID. */
  issue(holder: string, value: T, id = newToken()): string {
    const nowMs = this.#clock.nowMs();
    for (const [old, { untilMs }] of this.#all) {
      if (untilMs > nowMs) break;
      this.#all.delete(old);
    }
    if (this.#all.size >= MAX_TICKETS) {
      const held = Map.groupBy(this.#all, ([, ticket]) => ticket.holder).values();
      const [oldest] = held.reduce((most, each) => each.length > most.length ? each : most);
      if (oldest !== undefined) this.#all.delete(oldest[0]);
    }
    this.#all.set(id, { value, holder, untilMs: nowMs + this.#lifetimeMs });
    return id;
  }

  /** Returns the value unless it has expired. */
  find(id: string): T | undefined {
    const ticket = this.#all.get(id);
    return ticket !== undefined && ticket.untilMs > this.#clock.nowMs() ? ticket.value : undefined;
  }

  /** Returns the value and removes it. */
  take(id: string): T | undefined {
    const value = this.find(id);
    this.#all.delete(id);
    return value;
  }
}
