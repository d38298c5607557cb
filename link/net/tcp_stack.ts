// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The user-space TCP stack for one address: allocates ports, manages listeners and routes packets
 * to connections.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { formatIp } from "../../lib/lang/ip.ts";
import { addressKey, type RandomBytes } from "../addresses.ts";
import type { TimerQueue } from "../../lib/base/timers.ts";
import type { DialOptions } from "../tunnel_net.ts";
import { mac } from "../wireguard/primitives.ts";
import { type AcceptQueue, createAcceptQueue, type QueueListener } from "./accept_queue.ts";
import {
  checksum,
  IPV6_HEADER_SIZE,
  PROTOCOL_TCP,
  SOURCE_OFFSET,
  writeIpv6Header,
} from "./ipv6.ts";
import { TcpConnection } from "./tcp_connection.ts";
import {
  type FillPayload,
  INITIAL_WINDOW,
  type TcpFailure,
  type TcpHost,
  type TcpKeepalive,
  type TcpPath,
} from "./tcp_host.ts";
import { RingPool } from "./ring.ts";
import {
  ACK,
  FIN,
  optionsSize,
  parseTcp,
  RST,
  seqAdd,
  SYN,
  TCP_HEADER_SIZE,
  type TcpHeader,
  type TcpSegment,
  writeTcpHeader,
} from "./tcp_segment.ts";
import { failureError, type IncomingTcp, TcpStream } from "./tcp_stream.ts";
import { burstLimitOf } from "./tcp_window.ts";

/** The configuration and dependencies of a TCP stack. */
export interface TcpStackOptions {
  /** Our own address, 16 bytes. */
  readonly address: Uint8Array;
  readonly timers: TimerQueue;
  readonly keepalive?: TcpKeepalive | undefined;
  /** The size of the UDP socket's receive buffer; the system's default if absent. */
  readonly receiveBufferBytes?: number | undefined;
  nowMs(): number;
  readonly random: RandomBytes;
  /** Runs a callback after the packets that were already received have been processed. */
  defer(run: () => void): void;
  /** Sends a copy of a packet. Returns whether a peer has the destination address. */
  send(packet: Uint8Array, destination: string): boolean;
}

/** The maximum number of half-open and unaccepted connections per listener. */
const BACKLOG = 512;
/** The connection limit per peer, so that one peer cannot exhaust the shared memory. */
const MAX_CONNECTIONS_PER_PEER = 256;
const FIRST_EPHEMERAL = 32_768;
const EPHEMERAL_COUNT = 28_232;
/**
 * The idle time is long, because each machine has two idle connections, and removing its peer
 * closes them anyway.
 */
const KEEPALIVE: TcpKeepalive = { idleMs: 600_000, intervalMs: 15_000, probes: 4 };
/** While all buffers together use more memory than this, in bytes, no window grows. */
const MEMORY_LIMIT = 64 * 1024 * 1024;
const LARGE_WINDOW = 1024 * 1024;

interface Waiting {
  readonly onEstablished: () => void;
  readonly onFailed: (failure: TcpFailure) => void;
}

interface Entry {
  readonly connection: TcpConnection;
  readonly stream: TcpStream;
}

interface Listener {
  readonly queue: AcceptQueue<IncomingTcp>;
  halfOpen: number;
}

/** A user-space TCP stack. */
export class TcpStack implements TcpHost {
  readonly timers: TimerQueue;
  readonly keepalive: TcpKeepalive;
  readonly burstLimit: number;
  readonly pool = new RingPool();
  readonly #options: TcpStackOptions;
  readonly #secret: Uint8Array;
  /** The connections by peer address key. A peer has only a few. */
  readonly #perPeer = new Map<string, readonly Entry[]>();
  readonly #listeners = new Map<number, Listener>();
  readonly #deferred: (() => void)[] = [];
  /** A reused buffer for outgoing packets: allocating one takes as long as filling it. */
  #packet = new Uint8Array(0);
  #isClosed = false;

  constructor(options: TcpStackOptions) {
    this.#options = options;
    this.timers = options.timers;
    this.keepalive = options.keepalive ?? KEEPALIVE;
    this.burstLimit = burstLimitOf(options.receiveBufferBytes);
    this.#secret = options.random(32);
  }

  /** The number of connections, in any state. */
  get connectionCount(): number {
    return this.#perPeer.values().reduce((count, { length }) => count + length, 0);
  }

  /** Memory of all send and receive buffers, in bytes. */
  get memoryBytes(): number {
    return this.pool.usedBytes;
  }

  /** Accepts connections to a port; see `TunnelNet.listen`. */
  listen(port: number): QueueListener<IncomingTcp> {
    this.#assertOpen("listen");
    if (!Number.isInteger(port) || port < 0 || port > 65_535) {
      throw new CodedError(
        "invalidArgument",
        `Cannot listen in the WireGuard tunnel: invalid port ${port}`,
      );
    }
    const chosen = port === 0
      ? this.#freePort((candidate) => !this.#listeners.has(candidate))
      : port;
    if (chosen === undefined || this.#listeners.has(chosen)) {
      throw new CodedError(
        "alreadyExists",
        `Cannot listen in the WireGuard tunnel: port ${port} is already in use`,
      );
    }
    const queue = createAcceptQueue<IncomingTcp>(chosen, () => this.#listeners.delete(chosen));
    this.#listeners.set(chosen, { queue, halfOpen: 0 });
    return queue.listener;
  }

  /** Opens a connection; see `TunnelNet.dial`. */
  dial(address: Uint8Array, port: number, options: DialOptions = {}): Promise<TcpStream> {
    const { signal } = options;
    return new Promise((resolve, reject) => {
      this.#assertOpen("dial");
      const action = `dial [${formatIp(address)}]:${port}`;
      const cancelled = (): CodedError =>
        new CodedError("cancelled", `Cannot ${action}: it was cancelled`, {
          cause: signal?.reason,
        });
      if (signal?.aborted) throw cancelled();
      const path = this.#newPath(address, port);
      if (path === undefined) {
        throw new CodedError(
          "resourceExhausted",
          `Cannot ${action}: too many connections in the WireGuard tunnel`,
        );
      }
      let isPending = true;
      const settle = (): void => {
        isPending = false;
        signal?.removeEventListener("abort", onAbort);
      };
      const onAbort = (): void => {
        settle();
        reject(cancelled());
        entry.connection.abort();
      };
      signal?.addEventListener("abort", onAbort, { once: true });
      const entry: Entry = this.#open(path, undefined, () => {
        settle();
        resolve(entry.stream);
      }, (failure) => {
        if (!isPending) return;
        settle();
        reject(failureError(action, failure));
      });
    });
  }

  /**
   * Handles a packet to our own address; `remoteKey` is the `addressKey()` of its source. The
   * checksum is not verified, because WireGuard has authenticated the packet.
   */
  receive(packet: Uint8Array, remoteKey: string = addressKey(packet, SOURCE_OFFSET)): void {
    const segment = parseTcp(packet);
    if (segment === undefined) return;
    const entry = this.#find(remoteKey, segment.sourcePort, segment.destinationPort);
    if (entry !== undefined && !this.#isReplacedBy(entry.connection, segment)) {
      entry.connection.receive(segment);
      return;
    }
    const path: TcpPath = {
      localPort: segment.destinationPort,
      remotePort: segment.sourcePort,
      remoteAddress: packet.slice(SOURCE_OFFSET, SOURCE_OFFSET + 16),
      remoteKey,
    };
    const isFresh = (segment.flags & (SYN | ACK | RST | FIN)) === SYN;
    if (isFresh && this.#accept(path, segment)) return;
    this.#refuse(path, segment);
  }

  /** Aborts all connections to a peer. */
  dropPeer(remoteKey: string): void {
    for (const { connection } of this.#ofPeer(remoteKey)) connection.abort("timedOut");
  }

  /** Closes all listeners and aborts all connections. */
  close(): void {
    this.#isClosed = true;
    for (const { queue } of [...this.#listeners.values()]) queue.listener.close();
    for (const { connection } of [...this.#perPeer.values()].flat()) connection.abort();
  }

  nowMs(): number {
    return this.#options.nowMs();
  }

  windowLimit(): number {
    return this.pool.usedBytes > MEMORY_LIMIT ? INITIAL_WINDOW : LARGE_WINDOW;
  }

  defer(run: () => void): void {
    this.#deferred.push(run);
    if (this.#deferred.length > 1) return;
    this.#options.defer(() => {
      for (const todo of this.#deferred.splice(0)) todo();
    });
  }

  emit(
    path: TcpPath,
    header: TcpHeader,
    length: number,
    fill?: FillPayload,
  ): void {
    const size = IPV6_HEADER_SIZE + TCP_HEADER_SIZE + optionsSize(header.options) + length;
    if (this.#packet.length < size) this.#packet = new Uint8Array(size);
    const packet = this.#packet.subarray(0, size);
    packet.fill(0, 0, size - length);
    writeIpv6Header(packet, PROTOCOL_TCP, this.#options.address, path.remoteAddress);
    const payloadAt = writeTcpHeader(packet, header);
    fill?.(packet, payloadAt);
    const sum = checksum(packet);
    packet[IPV6_HEADER_SIZE + 16] = sum >> 8;
    packet[IPV6_HEADER_SIZE + 17] = sum & 0xff;
    this.#options.send(packet, path.remoteKey);
  }

  #accept(path: TcpPath, segment: TcpSegment): boolean {
    const listener = this.#listeners.get(path.localPort);
    if (listener === undefined || this.#isClosed) return false;
    // Drop the SYN if the backlog is full: the peer retries, whereas a reset would report a closed
    // port.
    if (listener.halfOpen + listener.queue.length >= BACKLOG) return true;
    if (this.#ofPeer(path.remoteKey).length >= MAX_CONNECTIONS_PER_PEER) return true;
    listener.halfOpen++;
    let isHalfOpen = true;
    const settle = (): void => {
      if (isHalfOpen) listener.halfOpen--;
      isHalfOpen = false;
    };
    const entry: Entry = this.#open(path, segment, () => {
      settle();
      listener.queue.push({
        stream: entry.stream,
        remoteAddress: formatIp(path.remoteAddress),
        remotePort: path.remotePort,
      });
    }, settle);
    return true;
  }

  #open(
    path: TcpPath,
    syn: TcpSegment | undefined,
    onEstablished: () => void,
    onFailed: (failure: TcpFailure) => void,
  ): Entry {
    // The handshake callbacks are dropped once it completes, so that their closures can be
    // garbage-collected.
    const state: { entry?: Entry; waiting?: Waiting | undefined } = {
      waiting: { onEstablished, onFailed },
    };
    const connection: TcpConnection = new TcpConnection(this, path, this.#initialSeq(path), {
      onEstablished: () => {
        state.waiting?.onEstablished();
        state.waiting = undefined;
      },
      onProgress: () => state.entry?.stream.progress(),
      onClosed: (failure) => {
        const others = this.#ofPeer(path.remoteKey).filter((each) => each !== state.entry);
        if (others.length > 0) this.#perPeer.set(path.remoteKey, others);
        else this.#perPeer.delete(path.remoteKey);
        state.waiting?.onFailed(failure ?? "aborted");
        state.entry?.stream.ended(failure);
      },
    }, syn);
    const entry: Entry = { connection, stream: new TcpStream(connection) };
    state.entry = entry;
    this.#perPeer.set(path.remoteKey, this.#ofPeer(path.remoteKey).concat(entry));
    return entry;
  }

  #ofPeer(remoteKey: string): readonly Entry[] {
    return this.#perPeer.get(remoteKey) ?? [];
  }

  #find(remoteKey: string, remotePort: number, localPort: number): Entry | undefined {
    return this.#ofPeer(remoteKey).find(({ connection: { path } }) =>
      path.remotePort === remotePort && path.localPort === localPort
    );
  }

  /** A new SYN may replace a connection in TIME-WAIT (RFC 6191). */
  #isReplacedBy(connection: TcpConnection, segment: TcpSegment): boolean {
    if (connection.state !== "timeWait" || !(segment.flags & SYN) || segment.flags & ACK) {
      return false;
    }
    if (!this.#listeners.has(segment.destinationPort) || !connection.isBefore(segment)) {
      return false;
    }
    connection.abort();
    return true;
  }

  /** Sends a reset for a segment that matches no connection (RFC 9293 section 3.10.7.1). */
  #refuse(path: TcpPath, segment: TcpSegment): void {
    if (segment.flags & RST) return;
    const hasAck = (segment.flags & ACK) !== 0;
    const length = segment.payload.length + (segment.flags & SYN ? 1 : 0) +
      (segment.flags & FIN ? 1 : 0);
    this.emit(path, {
      sourcePort: path.localPort,
      destinationPort: path.remotePort,
      seq: hasAck ? segment.ack : 0,
      ack: hasAck ? 0 : seqAdd(segment.seq, length),
      flags: hasAck ? RST : RST | ACK,
      window: 0,
      options: {},
    }, 0);
  }

  #newPath(remoteAddress: Uint8Array, remotePort: number): TcpPath | undefined {
    const remoteKey = addressKey(remoteAddress);
    if (this.#ofPeer(remoteKey).length >= MAX_CONNECTIONS_PER_PEER) return undefined;
    const localPort = this.#freePort((port) =>
      this.#find(remoteKey, remotePort, port) === undefined && !this.#listeners.has(port)
    );
    return localPort === undefined
      ? undefined
      : { localPort, remoteAddress, remoteKey, remotePort };
  }

  #freePort(isFree: (port: number) => boolean): number | undefined {
    const bytes = this.#options.random(2);
    const start = ((bytes[0] ?? 0) << 8) | (bytes[1] ?? 0);
    for (let i = 0; i < EPHEMERAL_COUNT; i++) {
      const port = FIRST_EPHEMERAL + (start + i) % EPHEMERAL_COUNT;
      if (isFree(port)) return port;
    }
    return undefined;
  }

  /**
   * The initial sequence number of RFC 6528: a 4 µs clock plus a keyed hash of the address and
   * ports.
   */
  #initialSeq(path: TcpPath): number {
    const input = new Uint8Array(20);
    input.set(path.remoteAddress);
    const view = new DataView(input.buffer);
    view.setUint16(16, path.localPort);
    view.setUint16(18, path.remotePort);
    const offset = new DataView(mac(this.#secret, input).buffer).getUint32(0);
    return seqAdd(offset, Math.floor(this.nowMs() * 250) % 0x1_0000_0000);
  }

  #assertOpen(action: string): void {
    if (this.#isClosed) {
      throw new CodedError("unavailable", `Cannot ${action} in the WireGuard tunnel: it is closed`);
    }
  }
}
