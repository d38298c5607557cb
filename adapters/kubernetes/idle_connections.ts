// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps idle HTTP connections, so that requests rarely need a TLS handshake. @module */

import type { HttpConnection } from "../../lib/rpc/http1/client.ts";

/**
 * Idle connections are closed after this time, just before an API server closes them. With up to
 * 340 clusters, health probes are more frequent.
 */
const IDLE_MS = 85_000;

/** Health gates, load balancer probes and controllers call one control plane at the same time. */
const MAX_IDLE_PER_KEY = 64;

/** A connection that serves no request. */
export interface IdleConnection {
  /** Only requests with this key may use the connection. */
  readonly key: string;
  readonly connection: HttpConnection;
  readonly openedMs: number;
  readonly sinceMs: number;
}

/** The idle connections to all control planes. */
export class IdleConnections {
  /** Ordered by idle time, longest first, like each list of `#byKey`. */
  readonly #all = new Set<IdleConnection>();
  readonly #byKey = new Map<string, IdleConnection[]>();

  /** Keeps a connection, or closes it if its key has enough. */
  put(idle: IdleConnection): void {
    const others = this.#byKey.get(idle.key) ?? [];
    if (others.length >= MAX_IDLE_PER_KEY) return idle.connection.close();
    this.#byKey.set(idle.key, [...others, idle]);
    this.#all.add(idle);
  }

  /** Takes the most recently used connection, so that the others expire after a burst. */
  take(key: string, nowMs: number): IdleConnection | undefined {
    for (const idle of this.#all) {
      if (nowMs - idle.sinceMs < IDLE_MS) break;
      this.#remove(idle).connection.close();
    }
    const last = this.#byKey.get(key)?.at(-1);
    return last && this.#remove(last);
  }

  /** Closes the connections of a key, or all. */
  close(key?: string): void {
    for (const idle of key === undefined ? this.#all : this.#byKey.get(key) ?? []) {
      this.#remove(idle).connection.close();
    }
  }

  #remove(idle: IdleConnection): IdleConnection {
    const others = this.#byKey.get(idle.key)?.filter((each) => each !== idle) ?? [];
    if (others.length === 0) this.#byKey.delete(idle.key);
    else this.#byKey.set(idle.key, others);
    this.#all.delete(idle);
    return idle;
  }
}
