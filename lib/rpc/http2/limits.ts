// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * All limits of the RPC transport, with their defaults and the reasons for them.
 *
 * A violation ends the stream or the connection that it happened on, never the process.
 *
 * @module
 */

/** The limits of one server or one channel. Times are in milliseconds, sizes in bytes. */
export interface Limits {
  /** Streams that the peer may have open at once on one connection. */
  readonly maxConcurrentStreams: number;
  /** Header list of one request or reply, counted as RFC 9113 §6.5.2 does. */
  readonly maxHeaderListBytes: number;
  /** HPACK dynamic table, in each direction. */
  readonly headerTableBytes: number;
  /** Compressed bytes of one header block over all its CONTINUATION frames. */
  readonly maxHeaderBlockBytes: number;
  /** CONTINUATION frames of one header block. */
  readonly maxContinuations: number;
  /** Largest frame accepted. */
  readonly maxFrameBytes: number;
  /** One gRPC message, after decompression. */
  readonly maxMessageBytes: number;
  /** The body of a plain HTTP request. */
  readonly maxPageBodyBytes: number;
  /** Receive window of a stream. */
  readonly streamWindowBytes: number;
  /** Receive window of a connection. */
  readonly connectionWindowBytes: number;
  /** Buffered incoming bytes of one connection: partial, unread, or used by a running call. */
  readonly maxConnectionBufferBytes: number;
  /** The same for all connections of a server together. */
  readonly maxTotalBufferBytes: number;
  /** The part of `maxTotalBufferBytes` that only trusted connections may use. */
  readonly reservedBufferBytes: number;
  /** Unsent reply bytes of one connection. Beyond this limit, unary replies are rejected. */
  readonly maxConnectionUnsentBytes: number;
  /** The same for all connections of a server together. */
  readonly maxTotalUnsentBytes: number;
  /** Unwritten bytes of one connection at which sending pauses. Reading pauses at twice this. */
  readonly writeHighWaterBytes: number;
  /** Streams that the peer resets, or that are reset because of its errors, in ten seconds. */
  readonly maxResetsPer10s: number;
  /** SETTINGS frames in ten seconds. */
  readonly maxSettingsPer10s: number;
  /** PING frames in ten seconds during which nothing was sent to the peer. */
  readonly maxPingsPer10s: number;
  /** The minimum interval between a client's PINGs while nothing is sent to it. 0: no limit. */
  readonly minPingIntervalMs: number;
  /** PRIORITY and unknown frames in ten seconds. */
  readonly maxIgnoredPer10s: number;
  /** DATA and CONTINUATION frames that carry nothing, in ten seconds. */
  readonly maxEmptyFramesPer10s: number;
  /** WINDOW_UPDATE frames of less than 1 KiB in ten seconds. */
  readonly maxSmallWindowUpdatesPer10s: number;
  /** Connections of a server. */
  readonly maxConnections: number;
  /** Connections of a server from one address. */
  readonly maxConnectionsPerPeer: number;
  /** Time from the accepted connection to the end of the HTTP/2 preface, or of an HTTP/1.1 request. */
  readonly prefaceTimeoutMs: number;
  /** Time that a header block, or a unary request, may take to arrive without a byte of progress. */
  readonly requestStallMs: number;
  /** The time that a write may wait for the peer to read. */
  readonly writeStallMs: number;
  /** Time that data may wait for the peer to open the window of its stream or of the connection. */
  readonly windowStallMs: number;
  /** A connection without streams is closed after this time. 0: never. */
  readonly idleMs: number;
  /** A silent connection is probed with a PING after this time. 0: never. */
  readonly keepaliveMs: number;
  /** Time that the peer has to answer a keepalive PING. */
  readonly keepaliveTimeoutMs: number;
}

/** The defaults, with their reasons. */
const DEFAULT_LIMITS: Limits = {
  // A large client opens a few hundred watches. RFC 9113 recommends at least 100.
  maxConcurrentStreams: 1000,
  // Twice the 8 KiB that gRPC implementations accept at least, which fits tokens and signatures.
  maxHeaderListBytes: 16 * 1024,
  // The protocol's default, so that the first frames need no table size update.
  headerTableBytes: 4096,
  // An encoder can skip Huffman coding where it would grow a string, so twice the list is plenty.
  maxHeaderBlockBytes: 32 * 1024,
  // Two full frames hold the largest block; the rest is slack for peers with small frames.
  maxContinuations: 16,
  // The protocol's default and minimum. A larger frame would only delay other streams.
  maxFrameBytes: 16 * 1024,
  // The limit that the public clients expect.
  maxMessageBytes: 32 * 1024 * 1024,
  // Forms and passkeys take a few KiB, and an identity provider's signed assertion about 20 KiB.
  maxPageBodyBytes: 32 * 1024,
  // Enough for 1 Gbit/s with a round trip of 8 ms. The window is not allocated in advance.
  streamWindowBytes: 1024 * 1024,
  // Several full stream windows. The buffer limits, not this window, bound a connection's memory.
  connectionWindowBytes: 4 * 1024 * 1024,
  // Two messages of the maximum size. No normal client sends more than that at once.
  maxConnectionBufferBytes: 64 * 1024 * 1024 + 1024 * 1024,
  // An eighth of the 2 GiB that the program is designed for.
  maxTotalBufferBytes: 256 * 1024 * 1024,
  // Only a server that authenticates its callers can mark connections as trusted.
  reservedBufferBytes: 0,
  // Four replies of the maximum size to a slow reader. Shared bytes count once for each reply.
  maxConnectionUnsentBytes: 128 * 1024 * 1024,
  maxTotalUnsentBytes: 512 * 1024 * 1024,
  // Enough to keep a fast socket busy between two turns of the event loop.
  writeHighWaterBytes: 128 * 1024,
  // Allows a client to cancel all its streams twice.
  maxResetsPer10s: 2000,
  // Peers send one, and another one for each change of a window.
  maxSettingsPer10s: 100,
  // Bandwidth estimators send a PING each round trip, but only while data flows.
  maxPingsPer10s: 200,
  // Older clients that ping often must not lose their watches. Lab machines are stricter.
  minPingIntervalMs: 0,
  // Older browsers sent a few PRIORITY frames per request. Batuta needs neither kind of frame.
  maxIgnoredPer10s: 1000,
  // Some clients end a stream with an empty frame. Such frames have no other use.
  maxEmptyFramesPer10s: 100,
  // Small updates are normal at the end of small messages, so the count is high.
  maxSmallWindowUpdatesPer10s: 20_000,
  // At 16 KiB each, this many connections take 320 MiB.
  maxConnections: 20_000,
  // Many machines can share one address behind NAT.
  maxConnectionsPerPeer: 4096,
  // Several round trips on a slow network; a silent client cannot hold a connection for longer.
  prefaceTimeoutMs: 10_000,
  // Packet loss stalls a stream for seconds at most, so a minute of silence indicates a fault.
  requestStallMs: 60_000,
  writeStallMs: 60_000,
  // A reader that works through a large message opens its window late, but within minutes.
  windowStallMs: 300_000,
  // Clients reconnect automatically, and machines always keep a stream open.
  idleMs: 1_800_000,
  // A machine that vanished without closing is found within a minute and a half, and 10,000 idle
  // connections cost 170 PING frames a second.
  keepaliveMs: 60_000,
  // The default of gRPC implementations.
  keepaliveTimeoutMs: 20_000,
};

/** The defaults with some of them replaced. */
export function withLimits(overrides: Partial<Limits> = {}): Limits {
  return { ...DEFAULT_LIMITS, ...overrides };
}
