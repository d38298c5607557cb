// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The WireGuard protocol without I/O: converts between encrypted datagrams and inner IP packets.
 *
 * Invariant: an inner packet is delivered only if its source is the address of the peer whose
 * session carried it and its destination is this device. Peers therefore cannot reach each other.
 *
 * @module
 */

import { addressKey } from "../addresses.ts";
import { isBareAck, packetBetween } from "../net/ipv6.ts";
import type { Timer, TimerQueue } from "../../lib/base/timers.ts";
import { hasMac2, MacChecker, type Source } from "./cookies.ts";
import type { CoreCounters, CoreOptions } from "./core_options.ts";
import {
  consumeInitiation,
  consumeResponse,
  createInitiation,
  createResponse,
  type LocalIdentity,
  remoteIdentity,
} from "./handshake.ts";
import { HandshakeQueue } from "./handshake_queue.ts";
import { pauseMsOf, sliceMsOf } from "./handshake_slices.ts";
import { KnownHosts } from "./known_hosts.ts";
import {
  COOKIE_REPLY,
  INITIATION,
  INITIATION_SPACING_MS,
  isLater,
  messageType,
  readUint32,
  RESPONSE,
  tai64n,
  TRANSPORT,
} from "./messages.ts";
import { Peer, type PeerHost, RETRY_LIMIT } from "./peer.ts";
import { Session } from "./session.ts";
import { TokenBucket } from "./token_bucket.ts";
import { WakeQueue } from "./wake_queue.ts";

/** The keepalives of fewer peers are too rare to be worth a delay of other packets. */
const MANY_PEERS = 250;

interface Indexed {
  readonly peer: Peer;
  /** Absent for the index of a handshake that we initiated. */
  readonly session?: Session;
}

const EMPTY = new Uint8Array(0);

/** A device's protocol state. */
export class WireguardCore implements PeerHost {
  readonly counters: CoreCounters = {
    malformed: 0,
    refusedHandshakes: 0,
    refusedTransports: 0,
    deferredHandshakes: 0,
    refusedPackets: 0,
  };
  readonly timers: TimerQueue;
  readonly retries = new TokenBucket(RETRY_LIMIT);
  readonly #options: CoreOptions;
  readonly #identity: LocalIdentity;
  readonly #ownAddressKey: string;
  readonly #checker: MacChecker;
  readonly #indices = new Map<number, Indexed>();
  readonly #queue = new HandshakeQueue();
  readonly #pause: Timer;
  readonly #wake: WakeQueue;
  readonly #byKey = new Map<string, Peer>();
  readonly #byAddress = new Map<string, Peer>();
  readonly #knownHosts = new KnownHosts();
  #isWorking = false;
  /** The number of data messages sent and received since the last slice of initiations. */
  #dataMessages = 0;
  #lastDataMs = -Infinity;

  constructor(options: CoreOptions) {
    this.#options = options;
    this.timers = options.timers;
    this.#identity = options.identity;
    this.#ownAddressKey = addressKey(options.address);
    this.#wake = new WakeQueue(options.timers, () => options.nowMs());
    this.#pause = options.timers.create(() => this.#continueWork());
    this.#checker = new MacChecker(options.identity.publicKey, options.random);
  }

  /**
   * Adds a peer, replacing any with the same key or address. Returns `undefined` for a low-order
   * key. Call `loadCipher()` first.
   */
  addPeer(publicKey: Uint8Array, address: Uint8Array): Peer | undefined {
    const identity = remoteIdentity(this.#identity, publicKey);
    if (identity === undefined) return undefined;
    const peer = new Peer(this, identity, addressKey(address));
    for (const other of this.conflicts(publicKey, address)) this.removePeer(other);
    this.#byKey.set(keyOf(publicKey), peer);
    this.#byAddress.set(peer.addressKey, peer);
    return peer;
  }

  /** The existing peers that a new peer with this key and address would replace. */
  conflicts(publicKey: Uint8Array, address: Uint8Array): Peer[] {
    const found = [this.#byKey.get(keyOf(publicKey)), this.#byAddress.get(addressKey(address))];
    return [...new Set(found)].filter((peer) => peer !== undefined);
  }

  /** Removes a peer and all its state. */
  removePeer(peer: Peer): void {
    peer.remove();
    const key = keyOf(peer.identity.publicKey);
    if (this.#byKey.get(key) === peer) this.#byKey.delete(key);
    if (this.#byAddress.get(peer.addressKey) === peer) this.#byAddress.delete(peer.addressKey);
  }

  /**
   * Starts a handshake with a peer whose endpoint is known from before a restart. Otherwise the
   * peer would keep using the lost session keys for up to two minutes.
   */
  wakePeer(peer: Peer, isRestored = false): void {
    peer.isRestored = isRestored;
    if (peer.endpoint !== undefined) this.#knownHosts.add(peer.endpoint.hostname);
    this.#wake.add(peer);
  }

  /** Whether there is a peer with an inner address. */
  hasRoute(destination: string): boolean {
    return this.#byAddress.has(destination);
  }

  /**
   * Sends an inner packet; the caller may reuse the buffer. Returns whether a peer has the address.
   */
  sendPacket(packet: Uint8Array, destination: string): boolean {
    const peer = this.#byAddress.get(destination);
    if (peer === undefined) return false;
    const nowMs = this.nowMs();
    if (peer.current?.isUsable(nowMs)) {
      this.#sendTransport(peer, peer.current, packet, nowMs);
    } else {
      // This counts as data traffic: the sender is waiting for the handshake, and then for a reply.
      this.#lastDataMs = nowMs;
      peer.enqueue(packet.slice());
      peer.startHandshake(nowMs);
      const initiation = peer.takeResend(nowMs);
      if (initiation !== undefined) this.#sendHandshake(peer, initiation);
    }
    return true;
  }

  /** Handles a received datagram. The caller may reuse the buffer when this returns. */
  receive(datagram: Uint8Array, source: Source): void {
    const type = messageType(datagram);
    if (type === TRANSPORT) return this.#receiveTransport(datagram, source);
    if (type === INITIATION) this.#queueInitiation(datagram, source);
    else if (type === RESPONSE) this.#receiveResponse(datagram, source);
    else if (type === COOKIE_REPLY) this.#receiveCookie(datagram);
    else this.counters.malformed++;
  }

  /** Processes up to `limit` queued initiations, for at most one time slice. */
  workOff(limit = Infinity): void {
    const startMs = this.nowMs();
    const sliceMs = sliceMsOf(this.#dataMessages);
    for (let i = 0; i < limit && this.nowMs() - startMs < sliceMs; i++) {
      const next = this.#queue.take(this.nowMs());
      if (next === undefined) break;
      if (!this.#receiveInitiation(next.message, next.source)) this.counters.refusedHandshakes++;
    }
  }

  /** For how long the only traffic was handshakes and WireGuard or TCP keepalives, in ms. */
  get quietMs(): number {
    return this.#wake.isIdle ? this.nowMs() - this.#lastDataMs : 0;
  }

  /** Whether the device has enough peers to read their keepalives in batches. */
  get hasManyPeers(): boolean {
    return this.#byKey.size >= MANY_PEERS;
  }

  nowMs(): number {
    return this.#options.nowMs();
  }

  random(): number {
    return readUint32(this.#options.random(4), 0) / 0x1_0000_0000;
  }

  releaseIndex(index: number): void {
    this.#indices.delete(index);
  }

  sendInitiation(peer: Peer): void {
    if (peer.endpoint === undefined) return;
    if (peer.handshake !== undefined) this.releaseIndex(peer.handshake.localIndex);
    const created = createInitiation(
      this.#identity,
      peer.identity,
      this.#newIndex(),
      tai64n(this.#options.wallMs()),
      this.#options.random,
    );
    if (created === undefined) return;
    peer.handshake = created.state;
    if (peer.isRestored) peer.initiation = { message: created.message, resends: 0 };
    this.#indices.set(created.state.localIndex, { peer });
    this.#sendHandshake(peer, created.message);
  }

  sendKeepalive(peer: Peer): void {
    const nowMs = this.nowMs();
    if (peer.current?.isUsable(nowMs)) {
      this.#sendTransport(peer, peer.current, EMPTY, nowMs);
    } else {
      peer.startHandshake(nowMs);
    }
  }

  #sendTransport(peer: Peer, session: Session, packet: Uint8Array, nowMs: number): void {
    if (peer.endpoint === undefined) return;
    const message = session.seal(packet);
    peer.sentBytes += message.length;
    peer.authenticatedSent(nowMs);
    if (packet.length > 0) {
      this.#noteData(packet, nowMs);
      peer.dataSent(nowMs);
    }
    peer.keepFreshSending(nowMs);
    this.#options.send(message, peer.endpoint);
  }

  #sendHandshake(peer: Peer, message: Uint8Array): void {
    if (peer.endpoint === undefined) return;
    peer.macs.write(message, this.nowMs());
    peer.sentBytes += message.length;
    peer.authenticatedSent(this.nowMs());
    this.#options.send(message, peer.endpoint);
  }

  #sendWaiting(peer: Peer, nowMs: number): boolean {
    const session = peer.current;
    const packets = peer.waiting;
    if (session === undefined || packets.length === 0) return false;
    peer.waiting = [];
    for (const packet of packets) this.#sendTransport(peer, session, packet, nowMs);
    return true;
  }

  #queueInitiation(message: Uint8Array, source: Source): void {
    const nowMs = this.nowMs();
    const isOverloaded = this.#queue.isOverloaded(nowMs);
    const isKnownHost = this.#knownHosts.has(source.hostname);
    if (isOverloaded && !hasMac2(message) && !this.#queue.takeCookie(isKnownHost, nowMs)) {
      this.counters.deferredHandshakes++;
      return;
    }
    if (!this.#checker.isMac1Valid(message)) return void this.counters.refusedHandshakes++;
    const isProven = isOverloaded && this.#checker.isMac2Valid(message, source, nowMs);
    if (isOverloaded && !isProven) {
      this.counters.deferredHandshakes++;
      // A message with a second MAC skipped the rate limit above, and that MAC is invalid.
      if (hasMac2(message) && !this.#queue.takeCookie(isKnownHost, nowMs)) return;
      const reply = this.#checker.createReply(message, readUint32(message, 4), source, nowMs);
      this.#options.send(reply, source);
      return;
    }
    if (!this.#queue.add(message, source, nowMs, isProven)) this.counters.deferredHandshakes++;
    if (this.#isWorking) return;
    this.#isWorking = true;
    this.#options.defer(() => this.#continueWork());
  }

  #continueWork(): void {
    const startMs = this.nowMs();
    this.workOff();
    const nowMs = this.nowMs();
    this.#isWorking = this.#queue.length > 0;
    const dataMessages = this.#dataMessages;
    this.#dataMessages = 0;
    if (!this.#isWorking) return;
    const pauseMs = pauseMsOf(dataMessages, nowMs - startMs, this.#queue.isOverloaded(nowMs));
    // Always use a timer: deferring to the next tick keeps the runtime from polling its sockets for
    // up to 61 ticks, and their buffers would overflow.
    this.#pause.set(nowMs + pauseMs);
  }

  #receiveInitiation(message: Uint8Array, source: Source): boolean {
    // Without peers no handshake can succeed, and the cipher is loaded only with the first peer.
    if (this.#byKey.size === 0) return false;
    const consumed = consumeInitiation(
      this.#identity,
      message,
      (publicKey) => this.#byKey.get(keyOf(publicKey)),
    );
    if (consumed === undefined) return false;
    const { peer, received } = consumed;
    const nowMs = this.nowMs();
    if (
      !isLater(received.timestamp, peer.lastTimestamp) ||
      nowMs - peer.lastInitiationReceivedMs < INITIATION_SPACING_MS
    ) return false;
    const localIndex = this.#newIndex();
    const created = createResponse(peer.identity, received, localIndex, this.#options.random);
    if (created === undefined) return false;
    peer.lastTimestamp = received.timestamp;
    peer.lastInitiationReceivedMs = nowMs;
    this.#noteHandshake(peer, message, source, nowMs);
    const session = new Session(localIndex, false, nowMs, created.keys);
    this.#indices.set(localIndex, { peer, session });
    peer.adoptAsResponder(session, nowMs);
    this.#sendHandshake(peer, created.message);
    return true;
  }

  #receiveResponse(message: Uint8Array, source: Source): void {
    const localIndex = readUint32(message, 8);
    const peer = this.#indices.get(localIndex)?.peer;
    const handshake = peer?.handshake;
    const isExpected = handshake?.localIndex === localIndex && this.#checker.isMac1Valid(message);
    const keys = isExpected ? consumeResponse(this.#identity, handshake, message) : undefined;
    if (peer === undefined || keys === undefined) {
      this.counters.refusedHandshakes++;
      return;
    }
    const nowMs = this.nowMs();
    this.#noteHandshake(peer, message, source, nowMs);
    const session = new Session(localIndex, true, nowMs, keys);
    this.#indices.set(localIndex, { peer, session });
    peer.adoptAsInitiator(session, nowMs);
    // The responder may not send before the first message under the new keys reaches it.
    if (!this.#sendWaiting(peer, nowMs)) this.#sendTransport(peer, session, EMPTY, nowMs);
  }

  #receiveCookie(message: Uint8Array): void {
    const peer = this.#indices.get(readUint32(message, 4))?.peer;
    if (!peer?.macs.consumeReply(message, this.nowMs())) this.counters.refusedHandshakes++;
  }

  #receiveTransport(message: Uint8Array, source: Source): void {
    const indexed = this.#indices.get(readUint32(message, 4));
    const nowMs = this.nowMs();
    const packet = indexed?.session?.isUsable(nowMs) ? indexed.session.open(message) : undefined;
    if (indexed === undefined || packet === undefined) {
      this.counters.refusedTransports++;
      return;
    }
    const { peer, session } = indexed;
    this.#noteReceived(peer, message, source, nowMs);
    if (session === peer.next) {
      peer.promoteNext(nowMs);
      this.#sendWaiting(peer, nowMs);
    }
    peer.keepFreshReceiving(nowMs);
    if (packet.length === 0) return;
    const whole = packetBetween(packet, peer.addressKey, this.#ownAddressKey);
    this.#noteData(whole ?? packet, nowMs);
    peer.dataReceived(nowMs);
    if (whole === undefined) this.counters.refusedPackets++;
    else this.#options.deliver(whole, peer.addressKey);
    peer.dataDelivered();
  }

  #noteData(packet: Uint8Array, nowMs: number): void {
    this.#dataMessages++;
    if (!isBareAck(packet)) this.#lastDataMs = nowMs;
  }

  #noteHandshake(peer: Peer, message: Uint8Array, source: Source, nowMs: number): void {
    this.#noteReceived(peer, message, source, nowMs);
    this.#knownHosts.add(source.hostname);
    this.#queue.dropFrom(source);
  }

  #noteReceived(peer: Peer, message: Uint8Array, source: Source, nowMs: number): void {
    peer.receivedBytes += message.length;
    const known = peer.endpoint;
    if (known?.port !== source.port || known.hostname !== source.hostname) {
      peer.endpoint = { hostname: source.hostname, port: source.port };
      this.#knownHosts.add(source.hostname);
    }
    peer.authenticatedReceived(nowMs);
    this.#wake.heard(peer);
  }

  #newIndex(): number {
    let index: number;
    do index = readUint32(this.#options.random(4), 0); while (this.#indices.has(index));
    return index;
  }
}

function keyOf(publicKey: Uint8Array): string {
  return addressKey(publicKey) + addressKey(publicKey, 16);
}
