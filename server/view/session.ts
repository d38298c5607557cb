// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The update stream of one browser tab, and the subscriptions that are multiplexed on it.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import type { Clock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import { UpdateSchema } from "../../proto/gen/batuta/view_pb.ts";
import { type CallContext, encodeMessage, type MessageSink } from "../../lib/rpc/grpc/service.ts";
import { statusOfErrorCode } from "../../lib/rpc/grpc/status.ts";
import type { Authorizer } from "../api/authorizer.ts";
import type { Content, Feed, Subscription } from "./subscription.ts";

/** The dependencies of a session. */
export interface SessionOptions {
  readonly authorizer: Authorizer;
  readonly clock: Clock;
  readonly log: Logger;
  /** Aborts when the server stops. */
  readonly signal: AbortSignal;
}

const MAX_SUBSCRIPTIONS = 64;
/**
 * Proxies close connections that are idle for a minute, and the browser uses heartbeats to detect
 * disconnects.
 */
const HEARTBEAT_MS = 15_000;

/** The update stream of one browser tab. */
export class Session {
  readonly id: Uint8Array = crypto.getRandomValues(new Uint8Array(16));
  readonly call: CallContext;
  readonly #options: SessionOptions;
  readonly #sink: MessageSink;
  readonly #isSingle: boolean;
  readonly #subscriptions = new Map<number, { held: AbortController; weight: number }>();
  /** The senders that wait for the browser to read; absent while there is no backpressure. */
  #line: Set<() => void> | undefined;

  /** @param isSingle The stream has one subscription, and ends with its failure. */
  constructor(options: SessionOptions, call: CallContext, sink: MessageSink, isSingle = false) {
    this.#isSingle = isSingle;
    this.#options = options;
    this.call = call;
    this.#sink = sink;
  }

  /** Sends heartbeats until the browser disconnects or the server stops. */
  async run(): Promise<void> {
    const signal = AbortSignal.any([this.call.signal, this.#options.signal]);
    if (!this.#isSingle) this.#write(encodeMessage(UpdateSchema, { session: this.id }));
    for (;;) {
      await this.#options.clock.sleep(HEARTBEAT_MS, signal);
      if (signal.aborted) break;
      if (this.#line === undefined) this.#write(new Uint8Array());
    }
    for (const key of this.#subscriptions.keys()) this.unsubscribe(key);
    if (!this.call.ended) {
      throw new CodedError(
        "unavailable",
        "The live-update session has ended because the server is shutting down",
      );
    }
  }

  /**
   * Starts a subscription that counts `weight` times against the limit. Rethrows the errors of
   * `open`.
   */
  subscribe(key: number, open: (subscription: Subscription) => Feed, weight = 1): void {
    this.unsubscribe(key);
    const taken = this.#subscriptions.values().reduce((sum, each) => sum + each.weight, 0);
    if (taken + weight > MAX_SUBSCRIPTIONS) {
      throw new CodedError(
        "resourceExhausted",
        `Cannot subscribe: the limit is ${MAX_SUBSCRIPTIONS} subscriptions, the session has ` +
          `${taken}, and this counts as ${weight}; end some live-update subscriptions, or close a page of the web interface`,
      );
    }
    const { authorizer, clock } = this.#options;
    const [held, running] = [new AbortController(), new AbortController()];
    const { signal } = running;
    held.signal.addEventListener("abort", () => running.abort());
    const fail = (error: unknown): void => {
      if (signal.aborted) return;
      running.abort();
      const failure = this.#failureOf(error);
      if (this.#isSingle) return this.call.fail(failure);
      const value = { code: statusOfErrorCode(failure.code), message: failure.message };
      // The subscription counts until its failure is sent, so a browser that does not read cannot
      // accumulate failures.
      this.#send(key, { case: "failure", value }, held.signal)
        .then(() => held.signal.aborted || this.unsubscribe(key), () => {});
    };
    const caller = authorizer.branch(this.call, {
      get ended() {
        return signal.aborted;
      },
      fail,
    });
    this.#subscriptions.set(key, { held, weight });
    try {
      const feed = open({
        caller,
        signal,
        clock,
        send: (content) => this.#send(key, content, signal),
      });
      feed().catch(fail);
    } catch (error) {
      this.unsubscribe(key);
      throw error;
    }
  }

  /** Ends a subscription, if there is one. */
  unsubscribe(key: number): void {
    this.#subscriptions.get(key)?.held.abort();
    this.#subscriptions.delete(key);
  }

  #failureOf(error: unknown): CodedError {
    if (error instanceof CodedError) return error;
    this.#options.log.error("subscription failed", { error });
    return new CodedError(
      "internal",
      "The live-update subscription failed with an internal error; see the server's log",
    );
  }

  async #send(key: number, content: Content | Uint8Array, signal: AbortSignal): Promise<void> {
    while (this.#line !== undefined && !signal.aborted) {
      const line = this.#line;
      const { promise, resolve } = Promise.withResolvers<void>();
      const goOn = (): void => resolve();
      line.add(goOn);
      signal.addEventListener("abort", goOn);
      await promise;
      line.delete(goOn);
      signal.removeEventListener("abort", goOn);
    }
    signal.throwIfAborted();
    this.#write(
      content instanceof Uint8Array
        ? Buffer.concat([encodeMessage(UpdateSchema, { key }), content])
        : encodeMessage(UpdateSchema, { key, content }),
    );
  }

  #write(message: Uint8Array): void {
    const full = this.#sink.send(message);
    if (full === undefined) return;
    const line = this.#line = new Set<() => void>();
    const open = (): void => {
      this.#line = undefined;
      for (const goOn of line) goOn();
    };
    full.then(open, open);
  }
}
