// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts handshakes with known peers after a restart, a limited number at a time so that the
 * replies fit the socket's receive buffer.
 *
 * A peer that does not reply is retried once after all others, before WireGuard's own 5 s retry,
 * because its reply may have been dropped locally.
 *
 * @module
 */

import { NEVER, type Timer, type TimerQueue } from "../../lib/base/timers.ts";
import type { Peer } from "./peer.ts";

/**
 * The maximum number of concurrent handshakes: their responses fill half of the default receive
 * buffer.
 */
const MAX_CONCURRENT_HANDSHAKES = 128;
/**
 * A peer stops counting toward that limit when it has been silent for four times the average
 * response time, clamped to the range below.
 */
const SILENT_FACTOR = 4;
const LEAST_SILENT_MS = 500;
const MOST_SILENT_MS = 4000;
/**
 * The initiation is retried after this time, or twice the silence timeout if that is longer. A
 * retry invalidates a late response to the first initiation.
 */
const REPEAT_MS = 2000;
/** After this time no early retry is sent, because WireGuard's own retry is about to follow. */
const LATEST_REPEAT_MS = 4500;
/** The interval at which timeouts are checked. */
const CHECK_INTERVAL_MS = 100;

/** The time of the initiation that was sent to a peer. */
interface SentInitiation {
  readonly atMs: number;
  readonly isRepeated: boolean;
}

/** The queue of peers to reconnect to. */
export class WakeQueue {
  #waiting: Peer[] = [];
  /** The handshakes in progress, and those that timed out. Both are ordered by send time. */
  readonly #begun = new Map<Peer, SentInitiation>();
  readonly #silent = new Map<Peer, SentInitiation>();
  /** The smoothed response time, which includes our own processing delay. */
  #answerMs = LEAST_SILENT_MS / SILENT_FACTOR;
  readonly #timer: Timer;
  readonly #nowMs: () => number;

  constructor(timers: TimerQueue, nowMs: () => number) {
    this.#nowMs = nowMs;
    this.#timer = timers.create((atMs) => this.#run(atMs));
  }

  /** Whether no peer is queued and no handshake is in progress. */
  get isIdle(): boolean {
    return this.#waiting.length === 0 && this.#begun.size === 0;
  }

  /** Adds a peer. */
  add(peer: Peer): void {
    this.#waiting.push(peer);
    this.#timer.set(this.#nowMs());
  }

  /** Called when an authenticated message arrives from a peer. */
  heard(peer: Peer): void {
    const asked = this.#begun.get(peer) ?? this.#silent.get(peer);
    if (asked === undefined) return;
    const nowMs = this.#nowMs();
    this.#answerMs += (nowMs - asked.atMs - this.#answerMs) / 8;
    this.#silent.delete(peer);
    if (this.#begun.delete(peer) && this.#waiting.length > 0) this.#timer.set(nowMs);
  }

  #run(nowMs: number): void {
    const silentMs = Math.min(
      Math.max(SILENT_FACTOR * this.#answerMs, LEAST_SILENT_MS),
      MOST_SILENT_MS,
    );
    for (const [peer, asked] of this.#begun) {
      if (nowMs - asked.atMs < silentMs) break;
      this.#begun.delete(peer);
      if (!asked.isRepeated) this.#silent.set(peer, asked);
    }
    let taken = 0;
    for (; taken < this.#waiting.length && this.#begun.size < MAX_CONCURRENT_HANDSHAKES; taken++) {
      const peer = this.#waiting[taken];
      if (peer === undefined || isDone(peer)) continue;
      peer.startHandshake(nowMs);
      this.#begun.set(peer, { atMs: nowMs, isRepeated: false });
    }
    this.#waiting = this.#waiting.slice(taken);
    if (this.#waiting.length === 0) this.#repeat(Math.max(REPEAT_MS, 2 * silentMs), nowMs);
    this.#timer.set(this.#nextMs(nowMs));
  }

  #repeat(afterMs: number, nowMs: number): void {
    for (const [peer, { atMs }] of this.#silent) {
      if (nowMs - atMs < afterMs || this.#begun.size >= MAX_CONCURRENT_HANDSHAKES) break;
      this.#silent.delete(peer);
      if (isDone(peer) || nowMs - atMs > LATEST_REPEAT_MS) continue;
      peer.repeatHandshake(nowMs);
      this.#begun.set(peer, { atMs: nowMs, isRepeated: true });
    }
  }

  #nextMs(nowMs: number): number {
    return this.isIdle && this.#silent.size === 0 ? NEVER : nowMs + CHECK_INTERVAL_MS;
  }
}

/** Whether a peer already has a session or was removed. */
function isDone(peer: Peer): boolean {
  return peer.isRemoved || peer.current !== undefined;
}
