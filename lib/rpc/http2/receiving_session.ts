// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The interfaces through which incoming frames change an HTTP/2 session and notify its owner.
 *
 * @module
 */

import type { ClosedStreams } from "./closed_streams.ts";
import type { Http2Code } from "./frames.ts";
import type { H2Stream, StreamSession } from "./h2_stream.ts";
import type { HeaderBlock } from "./hpack_decoder.ts";

/** The callbacks of a session. */
export interface SessionEvents {
  /** The peer opened a stream (server only). The block is only valid during the call. */
  onStream?(stream: H2Stream, block: HeaderBlock, endStream: boolean): void;
  /** The peer's settings arrived or changed, or a stream ended: there may be room for another. */
  onRoom?(): void;
  /** Returns false to postpone the probe of a peer that is silent for longer than `keepaliveMs`. */
  readonly isProbeDue?: ((silentMs: number) => boolean) | undefined;
  /** Sends a custom keepalive probe to a silent peer. Returns `false` to send a PING instead. */
  onSilent?(): boolean;
  /** The peer ends the connection; streams above `lastStreamId` were not processed. */
  onGoaway?(lastStreamId: number, code: number, text: string): void;
  /** An internal error occurred, which closes the connection. */
  onFault?(error: unknown): void;
  /** The connection has closed, and all its streams have been notified. */
  onClosed?(error: unknown): void;
}

/** A session as the handlers of frames see it; `session.ts` says what each member does. */
export interface ReceivingSession extends StreamSession {
  readonly events: SessionEvents;
  readonly streams: ReadonlyMap<number, H2Stream>;
  readonly closedStreams: ClosedStreams;
  readonly closed: boolean;
  accept(id: number): H2Stream;
  refuses(id: number): boolean;
  isUnopened(id: number): boolean;
  faultStream(stream: H2Stream, code: Http2Code): void;
  noteReceived(bytes: number): void;
  openWindow(bytes: number): void;
  onPong(kind: number): void;
}
