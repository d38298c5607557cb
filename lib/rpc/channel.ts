// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A gRPC client channel: sends calls to one target over one HTTP/2 connection, opened on demand.
 *
 * @module
 */

import { setListeningTimeout } from "../base/event_loop_lag.ts";
import { systemClock } from "../base/clock.ts";
import { CodedError } from "../base/errors.ts";
import { type Logger, silentLogger } from "../base/log.ts";
import { backoffMs } from "../base/retry.ts";
import type { BufferBudget } from "./http2/buffer_account.ts";
import type { ChannelOptions } from "./channel_options.ts";
import { sendProbe } from "./channel_probe.ts";
import { type CallEvents, type CallOptions, ClientCall } from "./grpc/client_call.ts";
import { ClientStream, type RawStream } from "./grpc/client_stream.ts";
import { FrameReader } from "./http2/frame_reader.ts";
import { Http2Code } from "./http2/frames.ts";
import { refuseAbove } from "./http2/goaway.ts";
import type { HeaderTemplate } from "./http2/hpack_encoder.ts";
import { type Limits, withLimits } from "./http2/limits.ts";
import { requestTemplate } from "./grpc/request_template.ts";
import { Session } from "./http2/session.ts";
import type { ByteStream } from "./stream/stream.ts";
import { Metadata } from "./grpc/metadata.ts";

/** The connectivity state of a channel. */
export type ChannelState = "idle" | "connecting" | "ready" | "failing" | "closed";

/** A call of {@linkcode Channel.subscribe}. */
export type Subscription = Pick<ClientCall, "pause" | "resume" | "cancel">;

/** A client connection that sends gRPC calls to one target. */
export interface Channel {
  readonly authority: string;
  readonly state: ChannelState;
  /**
   * Connects, unless already connected. Throws a `CodedError`.
   *
   * @param options `waitForReady` waits for the backoff after a failed dial instead of failing.
   */
  connect(options?: { readonly waitForReady?: boolean }): Promise<void>;
  /** One request, one reply. Throws a `CodedError`. */
  rawCall(path: string, request: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
  /** Any number of requests and replies. */
  rawStream(path: string, options?: CallOptions): RawStream;
  /** Sends one request and passes each reply to `events`. Suits thousands of idle calls. */
  subscribe(path: string, request: Uint8Array, events: CallEvents): Subscription;
  /** Ends all calls and the session. */
  close(): void;
}

const NO_OPTIONS: CallOptions = {};

const MAX_TEMPLATES = 256;

// A client buffers only what its own calls request, so the per-connection limits are enough.
const UNBOUNDED: BufferBudget = {
  heldBytes: 0,
  maxHeldBytes: Infinity,
  unsentBytes: 0,
  maxUnsentBytes: Infinity,
};

/** A session that is still waiting for the peer's first SETTINGS frame. */
interface Starting {
  settle: ((error: unknown) => void) | undefined;
}

/** Creates a channel; it dials with the first call. */
export function createChannel(options: ChannelOptions): Channel {
  return new LazyChannel(options);
}

class LazyChannel implements Channel {
  readonly authority: string;
  readonly #options: ChannelOptions;
  #limits: Limits;
  readonly #log: Logger;
  readonly #templates = new Map<string, HeaderTemplate>();
  /** Why the channel is closed, once it is. */
  #closedBy: CodedError | undefined;
  /** Aborts the current connection attempt. */
  #attempt: AbortController | undefined;
  #session: Session | undefined;
  #connecting: Promise<Session> | undefined;
  #roomWaiters: (() => void)[] = [];
  #failures = 0;
  #retryAtMs = 0;
  #lastError: unknown;

  constructor(options: ChannelOptions) {
    this.authority = options.authority;
    this.#options = options;
    this.#log = options.log ?? silentLogger;
    this.#limits = withLimits({ ...options.limits, keepaliveMs: options.keepaliveMs ?? 0 });
  }

  get state(): ChannelState {
    if (this.#closedBy !== undefined) return "closed";
    if (this.#session !== undefined) return "ready";
    if (this.#connecting !== undefined) return "connecting";
    return this.#failures > 0 ? "failing" : "idle";
  }

  async connect(options: { readonly waitForReady?: boolean } = {}): Promise<void> {
    await (this.#session ?? this.#acquire(options.waitForReady ?? false));
  }

  rawCall(
    path: string,
    request: Uint8Array,
    options: CallOptions = NO_OPTIONS,
  ): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      let reply: Uint8Array | undefined;
      let retried = false;
      const call = new ClientCall(path, options, {
        onMessage: (message) => {
          if (reply !== undefined) call.cancel("internal", `Call of ${path} got two replies`);
          reply = message;
        },
        onEnd: (error) => {
          if (error?.code === "deadlineExceeded") queueMicrotask(() => this.#probeAfterTimeout());
          if (error !== undefined) reject(error);
          else if (reply === undefined) {
            reject(new CodedError("internal", `Call of ${path} ended without a reply`));
          } else resolve(reply);
        },
        // A call that the peer has not processed is safe to retry.
        onUnprocessed: () => {
          if (retried || this.#closedBy !== undefined) return false;
          retried = true;
          this.#start(call, path, options, () => void call.send(request, true));
          return true;
        },
      }, this.#options);
      this.#start(call, path, options, () => void call.send(request, true));
    });
  }

  rawStream(path: string, options: CallOptions = NO_OPTIONS): RawStream {
    const stream = new ClientStream(
      path,
      options,
      this.#limits.streamWindowBytes,
      this.#options,
    );
    this.#start(stream.call, path, options, () => stream.opened());
    return stream;
  }

  subscribe(path: string, request: Uint8Array, events: CallEvents): Subscription {
    const call = new ClientCall(
      path,
      NO_OPTIONS,
      events,
      this.#options,
    );
    this.#start(call, path, NO_OPTIONS, () => void call.send(request, true));
    return call;
  }

  close(): void {
    if (this.#closedBy !== undefined) return;
    this.#closedBy = new CodedError("cancelled", "The gRPC channel is closed");
    this.#attempt?.abort(this.#closedBy);
    this.#session?.close(this.#closedBy);
    this.#wakeAll();
  }

  /** Signs the call if the `sign` option is set, and opens its stream. */
  #start(call: ClientCall, path: string, options: CallOptions, opened: () => void): void {
    const { sign } = this.#options;
    if (sign === undefined) return this.#startSigned(call, path, options, opened);
    const signing = async (): Promise<void> => {
      call.metadata = await sign(path, Metadata.from(options.metadata ?? {}));
      this.#startSigned(call, path, options, opened);
    };
    signing().catch((cause) =>
      call.fail(
        new CodedError("internal", `Cannot sign (authenticate) the gRPC call of ${path}`, {
          cause,
        }),
      )
    );
  }

  /** Opens the call's stream, at once when that is possible. */
  #startSigned(call: ClientCall, path: string, options: CallOptions, opened: () => void): void {
    if (call.done) return;
    const session = this.#session;
    if (session !== undefined && this.#open(call, session, path)) return opened();
    this.#openLater(call, path, options, opened).catch((error) => {
      if (error instanceof CodedError) call.fail(error);
      else call.fail(new CodedError("internal", `Call of ${path} failed`, { cause: error }));
    });
  }

  async #openLater(
    call: ClientCall,
    path: string,
    options: CallOptions,
    opened: () => void,
  ): Promise<void> {
    while (!call.done) {
      const session = this.#session ?? await this.#acquireFor(options);
      if (call.done) break;
      if (session === undefined) continue;
      if (this.#open(call, session, path)) return opened();
      // The peer's limit of concurrent streams is reached, or the session is draining.
      if (!session.draining) await new Promise<void>((resolve) => this.#roomWaiters.push(resolve));
    }
    // This call has ended, so pass the free stream slot to the next waiting call.
    this.#wakeOne();
  }

  /** Returns a session, or `undefined` if a `waitForReady` call should try again. */
  async #acquireFor({ waitForReady = false }: CallOptions): Promise<Session | undefined> {
    try {
      return await this.#acquire(waitForReady);
    } catch (error) {
      if (!waitForReady || this.#closedBy !== undefined) throw error;
      return undefined;
    }
  }

  #open(call: ClientCall, session: Session, path: string): boolean {
    if (session.draining && this.#session === session) this.#session = undefined;
    return call.open(session, this.#template(path));
  }

  #template(path: string): HeaderTemplate {
    const known = this.#templates.get(path);
    if (known !== undefined) return known;
    const template = requestTemplate(path, this.#options);
    if (this.#templates.size >= MAX_TEMPLATES) this.#templates.clear();
    this.#templates.set(path, template);
    return template;
  }

  #acquire(waitForReady: boolean): Promise<Session> {
    if (this.#closedBy !== undefined) return Promise.reject(this.#closedBy);
    const waitMs = this.#retryAtMs - performance.now();
    if (waitMs > 0 && !waitForReady) {
      const text = `Cannot reach ${this.authority}: attempt ${this.#failures} failed`;
      return Promise.reject(new CodedError("unavailable", text, { cause: this.#lastError }));
    }
    if (this.#connecting !== undefined) return this.#connecting;
    this.#connecting = this.#connectAfter(waitMs).finally(() => this.#connecting = undefined);
    return this.#connecting;
  }

  async #connectAfter(waitMs: number): Promise<Session> {
    const attempt = this.#attempt = new AbortController();
    if (waitMs > 0) await systemClock.sleep(waitMs, attempt.signal);
    const cancelTimeout = setListeningTimeout(
      () =>
        attempt.abort(
          new CodedError(
            "unavailable",
            "The connection attempt timed out before the gRPC server answered",
          ),
        ),
      this.#options.dialTimeoutMs ?? 20_000,
    );
    try {
      attempt.signal.throwIfAborted();
      const session = await this.#dial(attempt.signal);
      this.#failures = 0;
      return session;
    } catch (cause) {
      if (this.#closedBy !== undefined) throw this.#closedBy;
      const { initialMs, maximumMs } = this.#options.backoff ??
        { initialMs: 200, maximumMs: 10_000 };
      this.#failures++;
      this.#retryAtMs = performance.now() + backoffMs(this.#failures, { initialMs, maximumMs });
      this.#lastError = cause;
      throw new CodedError("unavailable", `Cannot reach ${this.authority}`, { cause });
    } finally {
      cancelTimeout();
      this.#attempt = undefined;
    }
  }

  /** Dials, starts a session and waits for the peer's settings, which show that it speaks HTTP/2. */
  async #dial(signal: AbortSignal): Promise<Session> {
    const stream = await this.#options.dial(signal);
    if (signal.aborted) {
      stream.close();
      throw signal.reason;
    }
    const starting: Starting = { settle: undefined };
    const session = this.#startSession(stream, starting);
    if (this.#options.trustsAlpn && "alpn" in stream && stream.alpn === "h2") {
      this.#session = session;
      void session.run();
      return session;
    }
    await new Promise<void>((resolve, reject) => {
      const onAbort = (): void => session.close(signal.reason);
      signal.addEventListener("abort", onAbort);
      starting.settle = (error) => {
        starting.settle = undefined;
        signal.removeEventListener("abort", onAbort);
        if (error === undefined) resolve();
        else reject(error);
      };
      void session.run();
    });
    return session;
  }

  // Separate from `#dial`, so that a long-lived session does not retain the dial's closures.
  #startSession(stream: ByteStream, starting: Starting): Session {
    const session: Session = new Session({
      stream,
      reader: new FrameReader(stream),
      isServer: false,
      limits: this.#limits,
      budget: UNBOUNDED,
      events: {
        onRoom: () => {
          if (starting.settle !== undefined && !session.draining) {
            this.#session = session;
            starting.settle(undefined);
          }
          this.#wakeOne();
        },
        isProbeDue: this.#options.isProbeDue,
        onSilent: () => this.#probe(session),
        onGoaway: (lastStreamId, code, text) => {
          this.#log.debug("the gRPC server is closing the connection (GOAWAY)", {
            reason: text,
            count: code,
          });
          if (code === Http2Code.EnhanceYourCalm) this.#probeLess();
          this.#leave(session);
          refuseAbove(session, lastStreamId);
          session.drain();
        },
        onFault: (error) =>
          this.#log.error("gRPC client connection failed with an internal error", { error }),
        onClosed: (error) => {
          this.#leave(session);
          starting.settle?.(
            error ??
              new CodedError(
                "unavailable",
                "The remote side closed the connection while the gRPC connection was being set up",
                {
                  details: { connectFailure: "closed" },
                },
              ),
          );
        },
      },
    });
    return session;
  }

  /** Sends the keepalive probe call. Returns false if none is configured or no stream is free. */
  #probe(session: Session): boolean {
    const { probe, probeTimeoutMs } = this.#options;
    if (probe === undefined) return false;
    return sendProbe(session, this.#template(probe.path), {
      ...probe,
      timeoutMs: probeTimeoutMs ?? this.#limits.keepaliveTimeoutMs,
      roundTrip: this.#options.roundTrip,
      closesOnTimeout: probeTimeoutMs !== undefined,
    });
  }

  /** A proxy whose backend hangs still acknowledges calls, so their connection is never silent. */
  #probeAfterTimeout(): void {
    if (this.#session && this.#options.probeTimeoutMs !== undefined) this.#probe(this.#session);
  }

  #probeLess(): void {
    this.#limits = { ...this.#limits, keepaliveMs: this.#limits.keepaliveMs * 2 };
  }

  #leave(session: Session): void {
    if (this.#session === session) this.#session = undefined;
    this.#wakeAll();
  }

  #wakeOne(): void {
    this.#roomWaiters.shift()?.();
  }

  #wakeAll(): void {
    for (const wake of this.#roomWaiters.splice(0)) wake();
  }
}
