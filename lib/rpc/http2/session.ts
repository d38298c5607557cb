// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * One HTTP/2 connection (RFC 9113), as server or as client.
 *
 * All frames from one read are handled together, and their responses are sent in one write. Reading
 * pauses while the peer does not accept writes (backpressure).
 *
 * @module
 */

import { isOverdue } from "../../base/event_loop_lag.ts";
import { BufferAccount, type BufferBudget } from "./buffer_account.ts";
import { trimBuffers } from "../stream/buffers.ts";
import { nextCheckMs } from "./check_schedule.ts";
import { ClosedStreams } from "./closed_streams.ts";
import { Flood } from "./flood_guard.ts";
import { ConnectionFault, DEFAULT_WINDOW_BYTES, Http2Code, MAX_WINDOW_BYTES } from "./frames.ts";
import { FrameDispatch } from "./frame_dispatch.ts";
import type { FrameReader } from "./frame_reader.ts";
import { FrameWriter } from "./frame_writer.ts";
import { H2Stream, type StreamEvents } from "./h2_stream.ts";
import type { HeaderTemplate } from "./hpack_encoder.ts";
import type { Limits } from "./limits.ts";
import { Outbox } from "./outbox.ts";
import type { ReceivingSession, SessionEvents } from "./receiving_session.ts";
import { SendQueue } from "./send_queue.ts";
import { Settings } from "./settings.ts";
import type { ByteStream } from "../stream/stream.ts";
import type { Timer } from "../../base/timers.ts";
import { coarseTimers, fineTimers } from "../stream/timers.ts";
import { TimeBudget, yieldIfBusy } from "../stream/fair_scheduling.ts";
import { GracefulClose } from "./graceful_close.ts";

export interface SessionOptions {
  readonly stream: ByteStream;
  readonly reader: FrameReader;
  readonly isServer: boolean;
  readonly limits: Limits;
  readonly events: SessionEvents;
  readonly budget: BufferBudget;
}

const NO_EVENTS: StreamEvents = { onHeaders: () => {}, onData: () => {}, onReset: () => {} };
const KEEPALIVE_PING = 0xba7;
const DRAIN_PING = 0xd7a;

/** One connection. {@linkcode Session.run} drives it until it is over. */
export class Session implements ReceivingSession {
  readonly isServer: boolean;
  readonly limits: Limits;
  readonly events: SessionEvents;
  readonly outbox: Outbox;
  readonly writer: FrameWriter;
  readonly account: BufferAccount;
  readonly closedStreams = new ClosedStreams();
  readonly streams = new Map<number, H2Stream>();
  readonly #reader: FrameReader;
  readonly #dispatch: FrameDispatch;
  readonly #settings: Settings;
  #sendWindow = DEFAULT_WINDOW_BYTES;
  /** The connection-level receive window. */
  #recvWindow: number;
  /** Whether the connection takes no more streams. */
  draining = false;
  closed = false;
  wasBlocked = false;
  #recvOwed = 0;
  #nextStreamId = 1;
  readonly #line: SendQueue = new SendQueue(this);
  #roomWaiter: (() => void) | undefined;
  /** When bytes came last, in milliseconds of `performance.now()`. */
  lastReadMs = performance.now();
  /** When the last keepalive probe was sent; 0 if none was. */
  #askedMs = 0;
  #idleSinceMs = performance.now();
  #check: Timer | undefined;
  #drainLastId = -1;
  readonly #windDown: GracefulClose;
  /** Whether buffered frames remain to be handled. */
  #hasMore = false;
  readonly #streak = new TimeBudget();

  constructor(options: SessionOptions) {
    this.isServer = options.isServer;
    this.limits = options.limits;
    this.events = options.events;
    this.#reader = options.reader;
    this.account = new BufferAccount(options.limits, options.budget);
    this.outbox = new Outbox(options.stream, {
      onWritten: () => this.protect(this.#onWritten),
      onWriteFailed: (error) => this.close(error),
    });
    this.#windDown = new GracefulClose(options.stream, this.outbox);
    this.writer = new FrameWriter(this.outbox, options.limits.headerTableBytes);
    this.#recvWindow = Math.max(options.limits.connectionWindowBytes, DEFAULT_WINDOW_BYTES);
    this.#settings = new Settings(options.limits, this.writer);
    this.#dispatch = new FrameDispatch(this, this.#settings);
    this.#settings.sendPreface(this.isServer);
  }

  /** Reads and handles frames until the connection is over. Never rejects. */
  async run(): Promise<void> {
    fineTimers.hold();
    this.#scheduleCheck();
    let failure: unknown;
    try {
      for (;;) {
        if (!this.closed) this.protect(this.#handleRead);
        if (this.closed && !this.#windDown.discard(this.#reader)) break;
        const isFull = this.outbox.pendingBytes > 2 * this.limits.writeHighWaterBytes;
        if (isFull && !this.closed) await this.#room();
        if (this.#hasMore && !this.closed) {
          const turn = this.#streak.yieldAt(performance.now());
          if (turn !== undefined) await turn;
          continue;
        }
        const askedMs = performance.now();
        const bytes = await this.#reader.read();
        if (bytes === null) break;
        this.lastReadMs = performance.now();
        this.#dispatch.beginRead();
        const turn = this.#streak.yieldAfterIo(bytes, askedMs, this.lastReadMs);
        if (turn !== undefined) await turn;
      }
    } catch (error) {
      // Reading failed: the peer is gone.
      failure = error;
    }
    const turn = yieldIfBusy();
    if (turn !== undefined) await turn;
    this.close(failure);
    this.#windDown.stop();
    this.outbox.close();
    this.#reader.release();
    // The connection counts toward the limits until its socket is really closed.
    await this.outbox.settled();
    fineTimers.release();
  }

  /** Runs `work`. If it throws, only this connection is closed. */
  protect(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (error instanceof ConnectionFault) return this.close(error);
      this.events.onFault?.(error);
      this.close(new ConnectionFault(Http2Code.InternalError, "internal error"));
    }
  }

  /** Whether more data may be put into the connection's buffer. */
  get hasRoom(): boolean {
    return this.outbox.pendingBytes < this.limits.writeHighWaterBytes;
  }

  /** Opens a stream (client only) and sends its headers; `undefined` when there is no room for it. */
  open(
    events: StreamEvents,
    template: HeaderTemplate,
    fields: readonly string[] | undefined,
    endStream = false,
  ): H2Stream | undefined {
    if (this.closed || this.draining || this.streams.size >= this.#settings.peerMaxStreams) {
      return undefined;
    }
    if (this.#nextStreamId > 0x7fff_fff0) {
      this.drain();
      return undefined;
    }
    const id = this.#nextStreamId;
    this.#nextStreamId += 2;
    const stream = this.#addStream(id, events);
    stream.localEnded = endStream;
    this.writer.headers(id, template, fields, endStream);
    return stream;
  }

  /** Registers a stream that the peer opened. */
  accept(id: number): H2Stream {
    return this.#addStream(id, NO_EVENTS);
  }

  /** Resets a stream after a protocol error of the peer, and counts it toward the reset limit. */
  faultStream(stream: H2Stream, code: Http2Code): void {
    this.#dispatch.guard.count(Flood.Reset);
    stream.reset(code);
    stream.events.onReset(code, new Error("The peer violated the HTTP/2 protocol"));
  }

  /** Whether `id` is one that {@linkcode open} has not given out yet. */
  isUnopened(id: number): boolean {
    return id >= this.#nextStreamId || id % 2 === 0;
  }

  /** Drops a stream that is over. */
  forget(stream: H2Stream, byReset: boolean): void {
    if (!this.streams.delete(stream.id)) return;
    this.closedStreams.add(stream.id, byReset, stream.answered);
    if (this.streams.size === 0) this.#idleSinceMs = performance.now();
    if (this.draining && this.streams.size === 0) this.#finishDrain();
    else this.events.onRoom?.();
  }

  /** Records a send on a stream: reduces the connection's window and resets the PING counters. */
  noteSent(stream: H2Stream, dataBytes: number): void {
    this.#sendWindow -= dataBytes;
    stream.answered = true;
    this.#dispatch.forgivePings();
  }

  /** Adds a stream to the send queue and sends as much as the windows allow. */
  lineUp(stream: H2Stream): void {
    this.#line.add(stream);
    this.#line.pump();
  }

  /** The connection-level send window. */
  get sendWindow(): number {
    return this.#sendWindow;
  }

  /** Enlarges the send window and sends queued data. Throws a {@linkcode ConnectionFault}. */
  openWindow(bytes: number): void {
    this.#sendWindow += bytes;
    if (this.#sendWindow > MAX_WINDOW_BYTES) {
      throw new ConnectionFault(Http2Code.FlowControlError, "Flow-control window exceeds 2^31-1");
    }
    this.#line.pump();
  }

  /** Lowers the connection's priority, because the peer keeps a window too small to be useful. */
  noteSmallWindow(): void {
    this.#streak.demote(performance.now());
  }

  /** Counts received data and returns the credit in batches. Throws if the window is exceeded. */
  noteReceived(bytes: number): void {
    if (bytes > this.#recvWindow) {
      throw new ConnectionFault(
        Http2Code.FlowControlError,
        "Received more data than the connection's flow-control window allows",
      );
    }
    this.#recvWindow -= bytes;
    this.#recvOwed += bytes;
    if (this.#recvOwed * 2 < this.limits.connectionWindowBytes) return;
    this.writer.windowUpdate(0, this.#recvOwed);
    this.#recvWindow += this.#recvOwed;
    this.#recvOwed = 0;
  }

  /** Handles the acknowledgement of a PING that this side sent. */
  onPong(kind: number): void {
    // The peer has seen the first GOAWAY, so every stream that it opened before is here by now.
    if (kind === DRAIN_PING && this.#drainLastId < 0) {
      this.#drainLastId = this.#dispatch.lastPeerStreamId;
      this.writer.goaway(this.#drainLastId, Http2Code.NoError, "");
      if (this.streams.size === 0) this.#finishDrain();
    }
  }

  /** Lets open streams finish and accepts no new ones. The connection closes after the last. */
  drain(): void {
    if (this.closed || this.draining) return;
    this.draining = true;
    if (!this.isServer) {
      if (this.streams.size === 0) this.#finishDrain();
      return;
    }
    this.writer.goaway(0x7fff_ffff, Http2Code.NoError, "");
    this.writer.ping(DRAIN_PING);
  }

  /** Whether a stream that the peer opens has to be ignored. */
  refuses(id: number): boolean {
    return this.#drainLastId >= 0 && id > this.#drainLastId;
  }

  /** Ends the connection; a {@linkcode ConnectionFault} is sent to the peer as GOAWAY. */
  close(error?: unknown): void {
    if (this.closed) return;
    this.closed = this.draining = true;
    this.#check?.clear();
    this.#roomWaiter?.();
    if (error instanceof ConnectionFault) {
      this.writer.goaway(this.#dispatch.lastPeerStreamId, error.code, error.message);
      this.#windDown.start();
    }
    let reason = error;
    for (const stream of [...this.streams.values()]) {
      this.streams.delete(stream.id);
      stream.release();
      reason ??= new Error("The connection was closed");
      stream.events.onReset(Http2Code.Cancel, reason);
    }
    this.#line.clear();
    if (!(error instanceof ConnectionFault)) this.outbox.close();
    this.events.onClosed?.(error);
  }

  #addStream(id: number, events: StreamEvents): H2Stream {
    const { streamSendWindow, streamRecvWindow } = this.#settings;
    const stream = new H2Stream(this, id, streamSendWindow, streamRecvWindow, events);
    this.streams.set(id, stream);
    return stream;
  }

  readonly #handleRead = (): void => {
    this.outbox.cork();
    try {
      const untilMs = this.#streak.untilMs(performance.now());
      this.#hasMore = this.#dispatch.handle(this.#reader, untilMs);
    } finally {
      this.outbox.uncork();
    }
  };

  readonly #onWritten = (): void => {
    this.#line.pump();
    if (this.outbox.pendingBytes <= 2 * this.limits.writeHighWaterBytes) this.#roomWaiter?.();
  };

  async #room(): Promise<void> {
    await new Promise<void>((resolve) => this.#roomWaiter = resolve);
    this.#roomWaiter = undefined;
  }

  #finishDrain(): void {
    if (this.closed || (this.isServer && this.#drainLastId < 0)) return;
    if (!this.isServer) this.writer.goaway(0, Http2Code.NoError, "");
    this.closed = true;
    this.#check?.clear();
    this.#roomWaiter?.();
    this.#windDown.start();
    this.events.onClosed?.(undefined);
  }

  #scheduleCheck(): void {
    const { prefaceTimeoutMs, writeStallMs, keepaliveMs, keepaliveTimeoutMs, idleMs } = this.limits;
    const times = [prefaceTimeoutMs, writeStallMs, keepaliveMs, keepaliveTimeoutMs, idleMs];
    const period = Math.min(5000, Math.max(100, Math.min(...times.filter((ms) => ms > 0)) / 4));
    const check = (nowMs: number): void => {
      this.protect(() => this.#runChecks(performance.now()));
      if (this.closed) return;
      const readMs = performance.timeOrigin + this.lastReadMs;
      const isAsking = this.#askedMs >= this.lastReadMs;
      this.#check?.set(nextCheckMs(nowMs, { period, keepaliveMs, readMs, isAsking }));
    };
    if (!this.closed) this.#check = coarseTimers.after(period, check);
  }

  /** A client probes only during a call, because gRPC servers disconnect idle clients that ping. */
  #mayProbe(silentMs: number): boolean {
    const { keepaliveMs } = this.limits;
    if (keepaliveMs === 0 || silentMs <= keepaliveMs) return false;
    return (this.isServer || this.streams.size > 0) && this.events.isProbeDue?.(silentMs) !== false;
  }

  #runChecks(nowMs: number): void {
    trimBuffers(nowMs);
    const { limits, outbox } = this;
    const silentMs = nowMs - this.lastReadMs;
    if (outbox.writingSinceMs > 0 && isOverdue(outbox.writingSinceMs, limits.writeStallMs, nowMs)) {
      return this.close(new Error("The peer stopped reading"));
    }
    const reason = this.#dispatch.overdue(nowMs, silentMs, this.#reader.unreadBytes > 0);
    if (reason !== undefined) return this.close(new Error(reason));
    if (this.#askedMs > 0 && this.lastReadMs < this.#askedMs) {
      if (isOverdue(this.#askedMs, limits.keepaliveTimeoutMs, nowMs)) {
        return this.close(new Error("The peer does not answer"));
      }
    } else if (this.#mayProbe(silentMs)) {
      this.#askedMs = nowMs;
      if (this.events.onSilent?.() !== true) this.writer.ping(KEEPALIVE_PING);
    }
    if (this.streams.size === 0) {
      if (limits.idleMs > 0 && nowMs - this.#idleSinceMs > limits.idleMs) this.drain();
      return;
    }
    if (this.#line.isStalled(nowMs)) return this.close(new Error("The peer stopped reading data"));
    // Skip the scan on a client that was never blocked: it may have over 100,000 watches.
    if (!this.isServer && !this.wasBlocked) return;
    for (const stream of [...this.streams.values()]) {
      if (
        stream.blockedSinceMs > 0 && isOverdue(stream.blockedSinceMs, limits.windowStallMs, nowMs)
      ) {
        stream.reset(Http2Code.Cancel);
        stream.events.onReset(Http2Code.Cancel, new Error("The peer stopped reading data"));
      } else stream.events.onCheck?.(nowMs);
    }
  }
}
