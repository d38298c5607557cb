// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The state of one WireGuard peer: sessions, handshake in progress, queued packets and timers.
 *
 * All deadlines of a peer share one timer of the device's queue.
 *
 * @module
 */

import { NEVER, type Timer, type TimerQueue } from "../../lib/base/timers.ts";
import { MacWriter, type Source } from "./cookies.ts";
import type { InitiatorState, RemoteIdentity } from "./handshake.ts";
import {
  KEEPALIVE_MS,
  REJECT_AFTER_MS,
  REKEY_AFTER_MESSAGES,
  REKEY_AFTER_MS,
  REKEY_ATTEMPT_MS,
  REKEY_JITTER_MS,
  REKEY_TIMEOUT_MS,
  ZERO_KEYS_AFTER_MS,
} from "./messages.ts";
import type { Session } from "./session.ts";
import type { TokenBucket } from "./token_bucket.ts";

/**
 * The rate limit of retried initiations, for all peers together. Each takes up to a millisecond, and
 * invalidates a late response. Thousands of silent peers would otherwise keep the thread from
 * reading its socket, until all responses are late and all peers seem silent.
 */
export const RETRY_LIMIT = { perSecond: 100, burst: 100 } as const;

/** What a peer needs from its device. */
export interface PeerHost {
  readonly timers: TimerQueue;
  readonly retries: TokenBucket;
  /** A number in [0, 1), for jitter. */
  random(): number;
  nowMs(): number;
  /** Sends an initiation if the peer's endpoint is known. */
  sendInitiation(peer: Peer): void;
  /** Sends an empty transport message, or starts a handshake when there is no session. */
  sendKeepalive(peer: Peer): void;
  /** Forgets the index of a session or of a handshake. */
  releaseIndex(index: number): void;
}

/**
 * The maximum number of packets per peer that wait for a handshake. The oldest are dropped first.
 */
export const QUEUE_LIMIT = 32;

const RESEND_AFTER_MS = 200;
const MAX_RESENDS = 16;

const MAX_ATTEMPTS = REKEY_ATTEMPT_MS / REKEY_TIMEOUT_MS;
const NEW_HANDSHAKE_MS = KEEPALIVE_MS + REKEY_TIMEOUT_MS;
const LATE_REKEY_MS = REJECT_AFTER_MS - KEEPALIVE_MS - REKEY_TIMEOUT_MS;

/** A peer of the device. */
export class Peer {
  readonly macs: MacWriter;
  endpoint: Source | undefined;
  keepaliveMs = 0;
  current: Session | undefined;
  previous: Session | undefined;
  /** The session of a handshake that we responded to, until the initiator first uses it. */
  next: Session | undefined;
  handshake: InitiatorState | undefined;
  /** The latest timestamp of an initiation by this peer; older ones are replays. */
  lastTimestamp: Uint8Array = new Uint8Array(12);
  lastInitiationReceivedMs = -Infinity;
  lastInitiationSentMs = -Infinity;
  lastHandshakeMs = 0;
  receivedBytes = 0;
  sentBytes = 0;
  /** Plain inner packets that wait for a session. */
  waiting: Uint8Array[] = [];
  isRemoved = false;
  /** Whether the peer is known from before a restart and has had no handshake since. */
  isRestored = false;
  /** The unanswered initiation to a restored peer, and how often it was sent again. */
  initiation: { readonly message: Uint8Array; resends: number } | undefined;

  #attempts = 0;
  #retryAtMs = NEVER;
  #newHandshakeAtMs = NEVER;
  #passiveKeepaliveAtMs = NEVER;
  #isKeepaliveDueAgain = false;
  #persistentAtMs = NEVER;
  #zeroKeysAtMs = NEVER;
  /** Added to timeouts, so that peers do not act in lockstep. It changes with each handshake. */
  #jitterMs: number;
  readonly #timer: Timer;
  readonly #host: PeerHost;

  constructor(
    host: PeerHost,
    readonly identity: RemoteIdentity,
    /** The inner address as a map key. */
    readonly addressKey: string,
  ) {
    this.#host = host;
    this.#jitterMs = host.random() * REKEY_JITTER_MS;
    this.macs = new MacWriter(identity.publicKey);
    this.#timer = host.timers.create((nowMs) => this.#fire(nowMs));
  }

  /** Sets the interval of persistent keepalives; 0 turns them off. */
  setKeepalive(intervalMs: number): void {
    if (intervalMs === this.keepaliveMs) return;
    this.keepaliveMs = intervalMs;
    // The first goes out at once, so that a tunnel comes up without waiting for traffic.
    this.#persistentAtMs = intervalMs > 0 ? this.#host.nowMs() : NEVER;
    this.#arm();
  }

  /** Starts a handshake, unless one was started less than the retry interval ago. */
  startHandshake(nowMs: number): void {
    if (this.endpoint === undefined || this.#retryAtMs !== NEVER) return;
    if (nowMs - this.lastInitiationSentMs < REKEY_TIMEOUT_MS) return;
    this.#attempts = 0;
    this.#sendInitiation(nowMs);
  }

  /**
   * Retries an unanswered initiation early, in case this device was too busy to receive the
   * response.
   */
  repeatHandshake(nowMs: number): void {
    if (this.#retryAtMs !== NEVER) this.#sendInitiation(nowMs);
  }

  /**
   * Returns the unanswered initiation if a new packet should send it again. After a failover, it may
   * have left before the floating address or the gRPC stream was there. Unlike a new initiation, a
   * copy costs us no X25519 and leaves a late response valid.
   */
  takeResend(nowMs: number): Uint8Array | undefined {
    if (this.initiation === undefined || nowMs - this.lastInitiationSentMs < RESEND_AFTER_MS) {
      return undefined;
    }
    return this.initiation.resends++ < MAX_RESENDS ? this.initiation.message : undefined;
  }

  /** Queues a packet until there is a session. */
  enqueue(packet: Uint8Array): void {
    if (this.waiting.length >= QUEUE_LIMIT) this.waiting.shift();
    this.waiting.push(packet);
  }

  /** Makes the session of a handshake that we initiated the current session. */
  adoptAsInitiator(session: Session, nowMs: number): void {
    // After simultaneous handshakes, the peer may be using the session that it initiated.
    const isCrossed = this.next !== undefined;
    this.#drop(this.previous);
    if (isCrossed) this.#drop(this.current);
    this.previous = isCrossed ? this.next : this.current;
    this.next = undefined;
    this.current = session;
    this.handshake = undefined;
    this.#completeHandshake(nowMs);
    this.#sessionDerived(nowMs);
  }

  /** Keeps the session of a handshake that the peer began until the peer uses it. */
  adoptAsResponder(session: Session, nowMs: number): void {
    this.#drop(this.next);
    this.#drop(this.previous);
    this.previous = undefined;
    this.next = session;
    // The peer has just initiated, so hold back our own initiation, which would only collide with
    // it.
    this.lastInitiationSentMs = nowMs;
    this.#sessionDerived(nowMs);
  }

  /**
   * Called when a message arrives in the session {@linkcode next}, which proves that the peer has
   * its keys.
   */
  promoteNext(nowMs: number): void {
    this.#drop(this.previous);
    this.previous = this.current;
    this.current = this.next;
    this.next = undefined;
    this.#completeHandshake(nowMs);
  }

  /** Called after any authenticated message was sent. */
  authenticatedSent(nowMs: number): void {
    this.#passiveKeepaliveAtMs = NEVER;
    this.#isKeepaliveDueAgain = false;
    this.#refreshPersistent(nowMs);
  }

  /** Called after any authenticated message was received. */
  authenticatedReceived(nowMs: number): void {
    this.#newHandshakeAtMs = NEVER;
    this.#refreshPersistent(nowMs);
  }

  /** Called after a data message was sent. Schedules a new handshake in case no reply arrives. */
  dataSent(nowMs: number): void {
    if (this.#newHandshakeAtMs === NEVER) {
      this.#newHandshakeAtMs = nowMs + NEW_HANDSHAKE_MS + this.#jitterMs;
      this.#arm();
    }
  }

  /**
   * Called after a transport message or keepalive was sent. Starts a rekey if the session is old.
   */
  keepFreshSending(nowMs: number): void {
    const session = this.current;
    if (
      session !== undefined && (session.sendCounter > REKEY_AFTER_MESSAGES ||
        (session.isInitiator && nowMs - session.createdMs >= REKEY_AFTER_MS))
    ) this.startHandshake(nowMs);
  }

  /** Called after a data message was received. Schedules a keepalive in case we send no reply. */
  dataReceived(nowMs: number): void {
    if (this.#passiveKeepaliveAtMs === NEVER) {
      this.#passiveKeepaliveAtMs = nowMs + KEEPALIVE_MS;
    } else {
      this.#isKeepaliveDueAgain = true;
    }
  }

  /**
   * Sets the timer after {@linkcode dataReceived} and delivery. Most data is answered during
   * delivery, so the timer rarely has to move.
   */
  dataDelivered(): void {
    this.#arm();
  }

  /** Starts a rekey before the session expires, for an initiator that only receives. */
  keepFreshReceiving(nowMs: number): void {
    const session = this.current;
    if (session === undefined || !session.isInitiator || session.hasLateRekey) return;
    if (nowMs - session.createdMs < LATE_REKEY_MS) return;
    session.hasLateRekey = true;
    this.startHandshake(nowMs);
  }

  /** Discards all state. The peer must not be used again. */
  remove(): void {
    this.isRemoved = true;
    this.#timer.clear();
    this.#forgetSessions();
    this.waiting.length = 0;
  }

  #completeHandshake(nowMs: number): void {
    this.#retryAtMs = NEVER;
    this.#attempts = 0;
    this.lastHandshakeMs = nowMs;
    this.isRestored = false;
    this.initiation = undefined;
    this.lastInitiationSentMs = -Infinity;
  }

  #sessionDerived(nowMs: number): void {
    this.#zeroKeysAtMs = nowMs + ZERO_KEYS_AFTER_MS;
    this.#refreshPersistent(nowMs);
  }

  #sendInitiation(nowMs: number): void {
    this.lastInitiationSentMs = nowMs;
    this.#scheduleRetry(nowMs);
    this.#host.sendInitiation(this);
    this.#refreshPersistent(nowMs);
  }

  #scheduleRetry(nowMs: number): void {
    this.#jitterMs = this.#host.random() * REKEY_JITTER_MS;
    this.#retryAtMs = nowMs + REKEY_TIMEOUT_MS + this.#jitterMs;
  }

  /**
   * Postpones the persistent keepalive, and updates the timer so that a cancelled deadline does not
   * fire it.
   */
  #refreshPersistent(nowMs: number): void {
    if (this.keepaliveMs > 0) this.#persistentAtMs = nowMs + this.keepaliveMs;
    this.#arm();
  }

  #fire(nowMs: number): void {
    if (nowMs >= this.#retryAtMs) this.#retry(nowMs);
    if (nowMs >= this.#newHandshakeAtMs) {
      this.#newHandshakeAtMs = NEVER;
      this.startHandshake(nowMs);
    }
    if (nowMs >= this.#passiveKeepaliveAtMs) {
      const isDueAgain = this.#isKeepaliveDueAgain;
      this.#passiveKeepaliveAtMs = NEVER;
      this.#host.sendKeepalive(this);
      if (isDueAgain) this.#passiveKeepaliveAtMs = nowMs + KEEPALIVE_MS;
    }
    if (nowMs >= this.#persistentAtMs) {
      this.#persistentAtMs = nowMs + this.keepaliveMs;
      this.#host.sendKeepalive(this);
    }
    if (nowMs >= this.#zeroKeysAtMs) {
      this.#zeroKeysAtMs = NEVER;
      this.#forgetSessions();
    }
    this.#arm();
  }

  #retry(nowMs: number): void {
    this.#retryAtMs = NEVER;
    if (this.#attempts < MAX_ATTEMPTS) {
      this.#attempts++;
      if (this.#host.retries.take(nowMs)) this.#sendInitiation(nowMs);
      else this.#scheduleRetry(nowMs);
      return;
    }
    // Give up and drop the queued packets, which are stale by now. The next packet starts a new
    // handshake.
    this.waiting.length = 0;
    if (this.#zeroKeysAtMs === NEVER) this.#zeroKeysAtMs = nowMs + ZERO_KEYS_AFTER_MS;
  }

  #forgetSessions(): void {
    for (const session of [this.previous, this.current, this.next]) this.#drop(session);
    this.previous = this.current = this.next = undefined;
    if (this.handshake !== undefined) this.#host.releaseIndex(this.handshake.localIndex);
    this.handshake = undefined;
  }

  #drop(session: Session | undefined): void {
    if (session === undefined) return;
    this.#host.releaseIndex(session.localIndex);
    session.erase();
  }

  #arm(): void {
    if (this.isRemoved) return;
    this.#timer.set(Math.min(
      this.#retryAtMs,
      this.#newHandshakeAtMs,
      this.#passiveKeepaliveAtMs,
      this.#persistentAtMs,
      this.#zeroKeysAtMs,
    ));
  }
}
