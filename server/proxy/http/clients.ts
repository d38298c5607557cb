// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Manages the client connections of an HTTP/1.1 proxy, and limits their number, header size and
 * idle time.
 *
 * @module
 */

import type { Awaitable } from "../../../lib/base/awaitable.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";
import {
  malformed,
  parseRequestHead,
  readHead,
  type RequestHead,
} from "../../../lib/rpc/http1/head.ts";
import type { IncomingStream, StreamListener } from "../../../lib/rpc/stream/stream.ts";
import { writeAll } from "../../../lib/rpc/stream/write_all.ts";
import { gatedStream } from "./gated_stream.ts";
import { Peer } from "./peer.ts";

/** The connection of a client. */
export interface ProxyClient<P> {
  readonly peer: Peer;
  readonly remoteAddress: string;
  /** When the connection is closed, unless a request is authorized first. */
  deadlineMs: number;
  /** The grant under which its open request was admitted. */
  open: P | undefined;
  /** The upstream connection, which is closed together with this connection. */
  upstream: Peer | undefined;
  /** Ends its request on an upstream connection that other clients share. */
  cancel: (() => void) | undefined;
  isEnded: boolean;
}

/** The behavior that differs between proxies. */
export interface ProxyOptions<P> {
  /**
   * Authorizes a request or throws. May instead return a full response that ends the connection.
   */
  readonly admit: (client: ProxyClient<P>, head: RequestHead) => Awaitable<P | Uint8Array>;
  /** Returns whether another request may follow. */
  readonly answer: (client: ProxyClient<P>, head: RequestHead, pass: P) => Promise<boolean>;
  /** Returns a function that reauthorizes an open request. False or an error ends the request. */
  readonly review: () => (pass: P) => boolean;
  /** Reauthorizes an open request before each read and write, if `review` may lag behind. */
  readonly confirm?: (pass: P) => Awaitable<boolean>;
  readonly formatRefusal: (error: unknown) => Uint8Array;
  readonly clock: Clock;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

/** Large, because `kubectl exec` sends its command in the query string. */
const MAX_HEAD_BYTES = 128 * 1024;

/** The limit of unauthenticated connections; the oldest is closed to make room. */
const MAX_UNAUTHENTICATED = 512;

/** No connection is accepted while this many requests, each with its head, wait for a decision. */
const MAX_WAITING = 1_024;

/** Connections to the Kubernetes proxy. @limit Server */
const MAX_CLIENTS = 20_000;
const FIRST_REQUEST_MS = 10_000;

/** Longer than the 90 s idle timeout of Go clients. */
const IDLE_MS = 120_000;

/** Time for a client to read the last response. Closing with unread data would discard it. */
const LINGER_MS = 1_000;

const REVIEW_MS = 250;

/** All connections of one port. */
export class ProxyClients<P> {
  readonly #options: ProxyOptions<P>;
  readonly #clients = new Map<ProxyClient<P>, Promise<void>>();
  readonly #unauthenticated = new Set<ProxyClient<P>>();
  #waiting = 0;

  constructor(options: ProxyOptions<P>) {
    this.#options = options;
  }

  /** Serves until the signal aborts, and then closes the listener and all connections. */
  async serve(listener: StreamListener): Promise<void> {
    const { clock, signal } = this.#options;
    const accepting = (async () => {
      for await (const incoming of listener) this.#accept(incoming);
    })();
    while (!signal.aborted) {
      this.#review();
      await clock.sleep(REVIEW_MS, signal);
    }
    listener.close();
    await accepting;
    for (const client of this.#clients.keys()) this.#end(client);
    await Promise.all(this.#clients.values());
  }

  #accept({ stream, remoteAddress }: IncomingStream): void {
    if (this.#clients.size >= MAX_CLIENTS || this.#waiting >= MAX_WAITING) return stream.close();
    const [oldest] = this.#unauthenticated;
    if (oldest !== undefined && this.#unauthenticated.size >= MAX_UNAUTHENTICATED) {
      this.#end(oldest);
    }
    const { confirm } = this.#options;
    const gated = confirm &&
      gatedStream(stream, () => client.open === undefined || confirm(client.open));
    const client: ProxyClient<P> = {
      peer: new Peer(gated ?? stream),
      remoteAddress,
      deadlineMs: this.#options.clock.nowMs() + FIRST_REQUEST_MS,
      open: undefined,
      upstream: undefined,
      cancel: undefined,
      isEnded: false,
    };
    this.#unauthenticated.add(client);
    // This fails only if the client has disconnected, so the error is ignored.
    const served = this.#converse(client).catch(() => {}).then(() => {
      this.#end(client);
      this.#clients.delete(client);
    });
    this.#clients.set(client, served);
  }

  #end(client: ProxyClient<P>): void {
    client.isEnded = true;
    this.#unauthenticated.delete(client);
    client.peer.stream.close();
    client.upstream?.stream.close();
    client.cancel?.();
  }

  /** Closes idle connections, and ends requests that are no longer authorized. */
  #review(): void {
    const nowMs = this.#options.clock.nowMs();
    const holds = this.#options.review();
    for (const client of this.#clients.keys()) {
      try {
        if (client.open ? !holds(client.open) : nowMs > client.deadlineMs) this.#end(client);
      } catch {
        this.#end(client);
      }
    }
  }

  async #converse(client: ProxyClient<P>): Promise<void> {
    const { clock, log, formatRefusal } = this.#options;
    const { peer } = client;
    let refusal: Uint8Array | undefined;
    try {
      while (await peer.hasMore()) {
        const text = await readHead(peer.reader, MAX_HEAD_BYTES).catch((error) => {
          if (codeOf(error) === "resourceExhausted") {
            throw malformed(`the headers are longer than ${MAX_HEAD_BYTES} bytes`);
          }
        });
        if (typeof text !== "string") return;
        const head = parseRequestHead(text);
        if (!await this.#answer(client, head) || !head.keepAlive) break;
      }
    } catch (error) {
      if (codeOf(error) === undefined) log.error("proxy failed", { error });
      refusal = formatRefusal(error);
    }
    client.deadlineMs = clock.nowMs() + LINGER_MS;
    if (refusal !== undefined) await writeAll(peer.stream, refusal);
    await peer.finish();
  }

  async #wait<T>(decision: Promise<T>): Promise<T> {
    this.#waiting++;
    try {
      return await decision;
    } finally {
      this.#waiting--;
    }
  }

  async #answer(client: ProxyClient<P>, head: RequestHead): Promise<boolean> {
    const { admit, answer, clock } = this.#options;
    const admitted = admit(client, head);
    const pass = admitted instanceof Promise ? await this.#wait(admitted) : admitted;
    if (client.isEnded) return false;
    if (pass instanceof Uint8Array) {
      await writeAll(client.peer.stream, pass);
      return false;
    }
    this.#unauthenticated.delete(client);
    client.open = pass;
    try {
      return await answer(client, head, pass);
    } finally {
      client.open = undefined;
      client.deadlineMs = clock.nowMs() + IDLE_MS;
    }
  }
}
