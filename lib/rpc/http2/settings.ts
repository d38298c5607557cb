// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The settings of both ends of a connection (RFC 9113 §6.5).
 *
 * @module
 */

import type { FrameWriter } from "./frame_writer.ts";
import {
  ConnectionFault,
  DEFAULT_FRAME_BYTES,
  DEFAULT_WINDOW_BYTES,
  Http2Code,
  MAX_WINDOW_BYTES,
  protocolFault,
  Setting,
} from "./frames.ts";
import type { H2Stream } from "./h2_stream.ts";
import type { Limits } from "./limits.ts";

/** Sends the local settings and stores the peer's settings. */
export class Settings {
  readonly #limits: Limits;
  readonly #writer: FrameWriter;
  #peerInitialWindow = DEFAULT_WINDOW_BYTES;
  #peerMaxStreams = Infinity;
  #isAcknowledged = false;

  constructor(limits: Limits, writer: FrameWriter) {
    this.#limits = limits;
    this.#writer = writer;
  }

  /** The peer's limit on concurrent streams. */
  get peerMaxStreams(): number {
    return this.#peerMaxStreams;
  }

  /** The initial send window of a new stream. */
  get streamSendWindow(): number {
    return this.#peerInitialWindow;
  }

  /** The initial receive window of a new stream. At least the default until it is acknowledged. */
  get streamRecvWindow(): number {
    const bytes = this.#limits.streamWindowBytes;
    return this.#isAcknowledged ? bytes : Math.max(bytes, DEFAULT_WINDOW_BYTES);
  }

  /** Sends the connection preface and the initial settings. */
  sendPreface(isServer: boolean): void {
    const limits = this.#limits;
    if (!isServer) this.#writer.preface();
    this.#writer.settings([
      [Setting.HeaderTableSize, limits.headerTableBytes],
      [Setting.InitialWindowSize, limits.streamWindowBytes],
      [Setting.MaxHeaderListSize, limits.maxHeaderListBytes],
      isServer
        ? [Setting.MaxConcurrentStreams, limits.maxConcurrentStreams]
        : [Setting.EnablePush, 0],
    ]);
    const extra = limits.connectionWindowBytes - DEFAULT_WINDOW_BYTES;
    if (extra > 0) this.#writer.windowUpdate(0, extra);
  }

  /** Records that the peer has acknowledged the local settings. */
  noteAcknowledged(): void {
    this.#isAcknowledged = true;
  }

  /** Applies a setting of the peer, also to open streams. Throws a {@linkcode ConnectionFault}. */
  take(key: number, value: number, streams: ReadonlyMap<number, H2Stream>): void {
    switch (key) {
      case Setting.HeaderTableSize:
        return this.#writer.setHeaderTableLimit(value);
      case Setting.EnablePush:
        if (value > 1) throw protocolFault(`Invalid ENABLE_PUSH ${value}`);
        return;
      case Setting.MaxConcurrentStreams:
        this.#peerMaxStreams = value;
        return;
      case Setting.InitialWindowSize: {
        if (value > MAX_WINDOW_BYTES) {
          throw new ConnectionFault(
            Http2Code.FlowControlError,
            `Invalid INITIAL_WINDOW_SIZE ${value}`,
          );
        }
        const change = value - this.#peerInitialWindow;
        this.#peerInitialWindow = value;
        for (const stream of streams.values()) {
          if (!stream.openWindow(change)) {
            throw new ConnectionFault(
              Http2Code.FlowControlError,
              "Flow-control window exceeds 2^31-1",
            );
          }
        }
        return;
      }
      case Setting.MaxFrameSize:
        if (value < DEFAULT_FRAME_BYTES || value > 0xff_ffff) {
          throw protocolFault(`Invalid MAX_FRAME_SIZE ${value}`);
        }
        return;
    }
  }
}
