// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Handles incoming HTTP/2 frames according to RFC 9113 §5 and §6.
 *
 * A protocol error resets the stream (RST_STREAM) where the RFC allows it, and otherwise closes the
 * connection by throwing {@linkcode ConnectionFault}. Cheap frames are counted to detect floods.
 *
 * @module
 */

import { isOverdue } from "../../base/event_loop_lag.ts";
import { Flood, FloodGuard } from "./flood_guard.ts";
import { ConnectionFault, Flag, Frame, getUint32, Http2Code, protocolFault } from "./frames.ts";
import { type FrameReader, MORE_TO_PARSE } from "./frame_reader.ts";
import { HeaderBlocks } from "./header_blocks.ts";
import { PingStrikes } from "./ping_strikes.ts";
import type { ReceivingSession } from "./receiving_session.ts";
import type { Settings } from "./settings.ts";

/** The receiving half of a session. */
export class FrameDispatch {
  readonly #session: ReceivingSession;
  readonly #blocks: HeaderBlocks;
  /** Counts the frames that are cheap for the peer to send. */
  readonly guard: FloodGuard;
  readonly #pingStrikes: PingStrikes | undefined;
  readonly #settings: Settings;
  #sawSettings = false;
  /** Highest stream that the peer opened with an earlier read. */
  #openedBefore = 0;
  readonly #startMs = performance.now();
  readonly #onFrame = this.#frame.bind(this);

  constructor(session: ReceivingSession, settings: Settings) {
    const { limits } = session;
    this.#session = session;
    this.#settings = settings;
    this.guard = new FloodGuard([
      limits.maxResetsPer10s,
      limits.maxSettingsPer10s,
      limits.maxPingsPer10s,
      limits.maxIgnoredPer10s,
      limits.maxEmptyFramesPer10s,
      limits.maxSmallWindowUpdatesPer10s,
    ]);
    const { minPingIntervalMs } = limits;
    if (minPingIntervalMs > 0) this.#pingStrikes = new PingStrikes(minPingIntervalMs);
    this.#blocks = new HeaderBlocks(session, this.guard);
  }

  /** Marks a new read. A stream that is opened and reset within one read counts toward a flood. */
  beginRead(): void {
    this.#openedBefore = this.lastPeerStreamId;
  }

  /** Highest stream that the peer opened. */
  get lastPeerStreamId(): number {
    return this.#blocks.lastPeerStreamId;
  }

  /**
   * Handles whole frames that were read and returns whether there are more. Throws a
   * {@linkcode ConnectionFault}.
   */
  handle(reader: FrameReader, untilMs: number): boolean {
    const result = reader.parse(this.#session.limits.maxFrameBytes, untilMs, this.#onFrame);
    if (result >= 0) {
      throw new ConnectionFault(Http2Code.FrameSizeError, `Frame too large: ${result} bytes`);
    }
    return result === MORE_TO_PARSE;
  }

  /** Why the peer is too slow, or `undefined`. */
  overdue(nowMs: number, silentMs: number, hasPartialFrame: boolean): string | undefined {
    const { limits } = this.#session;
    if (!this.#sawSettings && isOverdue(this.#startMs, limits.prefaceTimeoutMs, nowMs)) {
      return "The peer did not send SETTINGS in time";
    }
    const { openSinceMs } = this.#blocks;
    if (openSinceMs !== undefined && isOverdue(openSinceMs, limits.requestStallMs, nowMs)) {
      return "The peer did not finish a header block in time";
    }
    if (hasPartialFrame && isOverdue(nowMs - silentMs, limits.requestStallMs, nowMs)) {
      return "The peer did not finish a frame in time";
    }
    return undefined;
  }

  /** Resets the PING counters of the peer. */
  forgivePings(): void {
    this.guard.forgive(Flood.Ping);
    this.#pingStrikes?.excuse();
  }

  #frame(
    type: number,
    flags: number,
    id: number,
    buffer: Uint8Array,
    start: number,
    end: number,
  ): void {
    // Ignore the remaining frames of this read once the connection is closed.
    if (this.#session.closed) return;
    const { openStreamId } = this.#blocks;
    if (openStreamId !== undefined && (type !== Frame.Continuation || id !== openStreamId)) {
      throw protocolFault("Unexpected frame inside a header block");
    }
    if (!this.#sawSettings) {
      if (type !== Frame.Settings || (flags & Flag.Ack) !== 0) {
        throw protocolFault("The first frame is not SETTINGS");
      }
      this.#sawSettings = true;
    }
    switch (type) {
      case Frame.Data:
        return this.#data(flags, id, buffer, start, end);
      case Frame.Headers:
        return this.#blocks.headers(flags, id, buffer, start, end);
      case Frame.Priority:
        return this.#priority(id, buffer, start, end);
      case Frame.RstStream:
        return this.#rstStream(id, buffer, start, end);
      case Frame.Settings:
        return this.#settingsFrame(flags, id, buffer, start, end);
      case Frame.PushPromise:
        throw protocolFault("Unexpected PUSH_PROMISE frame");
      case Frame.Ping:
        return this.#ping(flags, id, buffer, start, end);
      case Frame.Goaway:
        return this.#goaway(id, buffer, start, end);
      case Frame.WindowUpdate:
        return this.#windowUpdate(id, buffer, start, end);
      case Frame.Continuation:
        return this.#blocks.continuation(flags, buffer, start, end);
      default:
        this.guard.count(Flood.Ignored);
    }
  }

  #data(flags: number, id: number, buffer: Uint8Array, start: number, end: number): void {
    const session = this.#session;
    const length = end - start;
    if (id === 0) throw protocolFault("DATA on stream 0");
    session.noteReceived(length);
    const stream = session.streams.get(id);
    if (stream === undefined) return this.#dataOnClosed(id);
    let from = start;
    let to = end;
    if ((flags & Flag.Padded) !== 0) {
      const padding = buffer[start] as number;
      if (length === 0 || padding >= length) throw protocolFault("Padding exceeds the frame");
      from++;
      to -= padding;
    }
    if (stream.remoteEnded) return session.faultStream(stream, Http2Code.StreamClosed);
    if (length > stream.recvWindow) return session.faultStream(stream, Http2Code.FlowControlError);
    const endStream = (flags & Flag.EndStream) !== 0;
    if (to === from && !endStream) this.guard.count(Flood.Empty);
    stream.recvWindow -= length;
    stream.receivedBytes += to - from;
    // Return the credit for padding now. The consumer of the data returns the rest.
    if (to - from < length) stream.consume(length - (to - from));
    const { expectedBytes, receivedBytes } = stream;
    if (
      expectedBytes >= 0 &&
      (receivedBytes > expectedBytes || (endStream && receivedBytes < expectedBytes))
    ) return session.faultStream(stream, Http2Code.ProtocolError);
    if (endStream) stream.remoteEnded = true;
    stream.events.onData(buffer, from, to, endStream);
    if (endStream) stream.endRemote();
  }

  #dataOnClosed(id: number): void {
    this.#requireOpened(id, "DATA");
    if (!this.#session.isServer || this.#session.closedStreams.mayReceive(id)) return;
    this.guard.count(Flood.Reset);
    this.#session.writer.reset(id, Http2Code.StreamClosed);
  }

  #priority(id: number, buffer: Uint8Array, start: number, end: number): void {
    if (id === 0) throw protocolFault("PRIORITY on stream 0");
    this.guard.count(Flood.Ignored);
    const isSelf = end - start === 5 && (getUint32(buffer, start) & 0x7fff_ffff) === id;
    if (end - start === 5 && !isSelf) return;
    const code = isSelf ? Http2Code.ProtocolError : Http2Code.FrameSizeError;
    const session = this.#session;
    const stream = session.streams.get(id);
    if (stream !== undefined) return session.faultStream(stream, code);
    this.guard.count(Flood.Reset);
    session.writer.reset(id, code);
  }

  #rstStream(id: number, buffer: Uint8Array, start: number, end: number): void {
    if (id === 0) throw protocolFault("RST_STREAM on stream 0");
    if (end - start !== 4) {
      throw new ConnectionFault(Http2Code.FrameSizeError, "Invalid RST_STREAM length");
    }
    this.#requireOpened(id, "RST_STREAM");
    const session = this.#session;
    const stream = session.streams.get(id);
    // Resetting an answered stream is how every watch ends, so it does not count as a rapid reset.
    const isExcused = id <= this.#openedBefore &&
      (stream === undefined ? session.closedStreams.excusesReset() : stream.answered);
    if (session.isServer && !isExcused) this.guard.count(Flood.Reset);
    if (stream === undefined) {
      session.closedStreams.notePeerReset(id);
      return;
    }
    session.forget(stream, false);
    stream.release();
    stream.events.onReset(getUint32(buffer, start));
  }

  #settingsFrame(flags: number, id: number, buffer: Uint8Array, start: number, end: number): void {
    const session = this.#session;
    if (id !== 0) throw protocolFault("SETTINGS on a stream");
    const isAck = (flags & Flag.Ack) !== 0;
    if ((end - start) % 6 !== 0 || (isAck && end > start)) {
      throw new ConnectionFault(Http2Code.FrameSizeError, "Invalid SETTINGS length");
    }
    this.guard.count(Flood.Settings);
    if (isAck) return this.#settings.noteAcknowledged();
    // Acknowledge before sending data into a larger window, so that the peer expects that data.
    session.writer.settingsAck();
    for (let at = start; at < end; at += 6) {
      const key = ((buffer[at] as number) << 8) | (buffer[at + 1] as number);
      this.#settings.take(key, getUint32(buffer, at + 2), session.streams);
    }
    session.events.onRoom?.();
  }

  #ping(flags: number, id: number, buffer: Uint8Array, start: number, end: number): void {
    if (id !== 0) throw protocolFault("PING on a stream");
    if (end - start !== 8) {
      throw new ConnectionFault(Http2Code.FrameSizeError, "Invalid PING length");
    }
    this.guard.count(Flood.Ping);
    if ((flags & Flag.Ack) !== 0) return this.#session.onPong(getUint32(buffer, start + 4));
    this.#pingStrikes?.count(performance.now(), this.#session.streams.size > 0);
    this.#session.writer.pong(buffer.subarray(start, end));
  }

  #goaway(id: number, buffer: Uint8Array, start: number, end: number): void {
    if (id !== 0) throw protocolFault("GOAWAY on a stream");
    if (end - start < 8) {
      throw new ConnectionFault(Http2Code.FrameSizeError, "GOAWAY frame too short");
    }
    this.guard.count(Flood.Ignored);
    const text = new TextDecoder().decode(buffer.subarray(start + 8, Math.min(end, start + 264)));
    const lastStreamId = getUint32(buffer, start) & 0x7fff_ffff;
    this.#session.events.onGoaway?.(lastStreamId, getUint32(buffer, start + 4), text);
  }

  #windowUpdate(id: number, buffer: Uint8Array, start: number, end: number): void {
    const session = this.#session;
    if (end - start !== 4) {
      throw new ConnectionFault(Http2Code.FrameSizeError, "Invalid WINDOW_UPDATE length");
    }
    const bytes = getUint32(buffer, start) & 0x7fff_ffff;
    if (bytes < 1024) this.guard.count(Flood.SmallWindow);
    if (id === 0) {
      if (bytes === 0) throw protocolFault("Invalid WINDOW_UPDATE increment of 0");
      return session.openWindow(bytes);
    }
    this.#requireOpened(id, "WINDOW_UPDATE");
    const stream = session.streams.get(id);
    if (stream === undefined) return;
    if (bytes === 0) return session.faultStream(stream, Http2Code.ProtocolError);
    if (!stream.openWindow(bytes)) session.faultStream(stream, Http2Code.FlowControlError);
  }

  #requireOpened(id: number, what: string): void {
    const session = this.#session;
    const isIdle = session.isServer
      ? id > this.lastPeerStreamId || id % 2 === 0
      : session.isUnopened(id);
    if (isIdle) throw protocolFault(`${what} on idle stream ${id}`);
  }
}
