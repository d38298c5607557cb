// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracks unacknowledged TCP segments and detects losses with RACK (RFC 8985): a segment is lost if
 * one that was sent sufficiently later has been acknowledged.
 *
 * @module
 */

import type { RoundTrip } from "./tcp_rtt.ts";
import { type SackBlock, seqDiff } from "./tcp_segment.ts";

/**
 * This many SACKed segments after a gap mean an immediate loss, unless reordering has been
 * observed.
 */
const DUPLICATE_THRESHOLD = 3;
const MAX_REORDERING_STEPS = 16;
const EARLIEST = -Infinity;

/** One segment in flight. */
export interface SentSegment {
  readonly start: number;
  readonly end: number;
  sentMs: number;
  isSacked: boolean;
  isLost: boolean;
  /** Whether the segment was retransmitted since it was marked as lost. */
  isResent: boolean;
  /** Whether the segment was ever retransmitted, which makes its ACK an unreliable RTT sample. */
  wasResent: boolean;
}

/** The segments in flight, in order. */
export class SentSegments {
  sackedBytes = 0;
  lostBytes = 0;
  resentBytes = 0;
  readonly #mss: number;
  readonly #rtt: RoundTrip;
  readonly #list: SentSegment[] = [];
  /** No lost segment before this index needs a retransmission. */
  #lostFrom = 0;
  #rackSentMs = EARLIEST;
  #rackEnd: number;
  #rackRttMs = 0;
  #highestArrived: number;
  #hasReordering = false;
  #reorderingSteps = 1;

  constructor(firstSeq: number, mss: number, rtt: RoundTrip) {
    this.#mss = mss;
    this.#rtt = rtt;
    this.#rackEnd = this.#highestArrived = firstSeq;
  }

  get length(): number {
    return this.#list.length;
  }

  get first(): SentSegment | undefined {
    return this.#list[0];
  }

  get last(): SentSegment | undefined {
    return this.#list.at(-1);
  }

  /** Appends a newly sent segment. */
  add(start: number, end: number, nowMs: number): void {
    this.#list.push({
      start,
      end,
      sentMs: nowMs,
      isSacked: false,
      isLost: false,
      isResent: false,
      wasResent: false,
    });
  }

  /** The first lost segment that has not been retransmitted. */
  nextLost(): SentSegment | undefined {
    if (this.lostBytes <= this.resentBytes) return undefined;
    for (; this.#lostFrom < this.#list.length; this.#lostFrom++) {
      const flight = this.#list[this.#lostFrom];
      if (flight !== undefined && flight.isLost && !flight.isResent) return flight;
    }
    return undefined;
  }

  /** Records the retransmission of a segment. */
  resend(flight: SentSegment, nowMs: number): void {
    if (flight.isLost && !flight.isResent) {
      flight.isResent = true;
      this.resentBytes += lengthOf(flight);
    }
    flight.wasResent = true;
    flight.sentMs = nowMs;
  }

  /**
   * Removes the segments that a cumulative ACK covers.
   *
   * @param echoMs The send time that the ACK echoes in its timestamp option, if any.
   */
  acknowledge(ack: number, nowMs: number, echoMs: number | undefined): void {
    let count = 0;
    let sampleMs = -1;
    for (const flight of this.#list) {
      if (seqDiff(flight.end, ack) > 0) break;
      count++;
      if (!flight.isSacked) {
        this.#noteArrived(flight, nowMs);
        if (!flight.wasResent) sampleMs = nowMs - flight.sentMs;
      }
      this.#uncount(flight);
    }
    if (count > 0) this.#list.splice(0, count);
    this.#lostFrom = Math.max(0, this.#lostFrom - count);
    if (sampleMs >= 0) this.#rtt.add(sampleMs);
    else if (count > 0 && echoMs !== undefined) this.#rtt.addEcho(nowMs - echoMs);
    this.#trimFirst(ack);
    if (seqDiff(this.#highestArrived, ack) < 0) this.#highestArrived = ack;
  }

  /** Marks the segments in a SACK block as delivered. */
  sack(block: SackBlock, nowMs: number): void {
    const first = this.#list[0];
    const last = this.#list.at(-1);
    if (first === undefined || last === undefined || seqDiff(block.end, block.start) <= 0) return;
    if (seqDiff(block.start, first.start) < 0 || seqDiff(block.end, last.end) > 0) return;
    for (let i = this.#indexFrom(block.start); i < this.#list.length; i++) {
      const flight = this.#list[i];
      if (flight === undefined || seqDiff(flight.end, block.end) > 0) break;
      if (flight.isSacked) continue;
      this.#noteArrived(flight, nowMs);
      this.#uncount(flight);
      flight.isSacked = true;
      flight.isLost = flight.isResent = false;
      this.sackedBytes += lengthOf(flight);
      if (seqDiff(flight.end, this.#highestArrived) > 0) this.#highestArrived = flight.end;
    }
  }

  /** Records that a segment that was marked as lost was only reordered. */
  noteReordering(): void {
    this.#hasReordering = true;
  }

  /** Records a spurious retransmission, which widens the reordering window. */
  noteSpurious(): void {
    this.#reorderingSteps = Math.min(this.#reorderingSteps + 1, MAX_REORDERING_STEPS);
  }

  /**
   * Marks as lost each segment that was sent sufficiently long before a delivered segment.
   *
   * @returns Whether any segment was marked, and the delay in ms until the next one may be.
   */
  detectLoss(isRecovering: boolean, nowMs: number): { hasLoss: boolean; waitMs: number } {
    let hasLoss = false;
    let waitMs = Infinity;
    // Without gaps, every segment that was sent before a delivered one has been delivered too.
    if (this.#rackSentMs === EARLIEST || (this.sackedBytes === 0 && !isRecovering)) {
      return { hasLoss, waitMs };
    }
    const graceMs = this.#rackRttMs + this.#reorderingWindowMs(isRecovering);
    for (const flight of this.#list) {
      if (flight.isSacked || (flight.isLost && !flight.isResent)) continue;
      const isBefore = flight.sentMs < this.#rackSentMs ||
        (flight.sentMs === this.#rackSentMs && seqDiff(flight.end, this.#rackEnd) < 0);
      if (!isBefore) continue;
      const leftMs = flight.sentMs + graceMs - nowMs;
      if (leftMs > 0) {
        waitMs = Math.min(waitMs, Math.max(leftMs, 1));
      } else {
        this.#markLost(flight);
        hasLoss = true;
      }
    }
    return { hasLoss, waitMs };
  }

  /** Marks all segments that are not SACKed as lost. */
  loseAll(): void {
    for (const flight of this.#list) if (!flight.isSacked) this.#markLost(flight);
  }

  /** Removes all segments. */
  clear(): void {
    this.#list.length = 0;
    this.sackedBytes = this.lostBytes = this.resentBytes = 0;
  }

  /** Trims the acknowledged part from a partially acknowledged first segment. */
  #trimFirst(ack: number): void {
    const first = this.#list[0];
    if (first === undefined || seqDiff(first.start, ack) >= 0) return;
    const rest: SentSegment = { ...first, start: ack };
    const less = lengthOf(first) - lengthOf(rest);
    this.#list[0] = rest;
    if (rest.isSacked) this.sackedBytes -= less;
    if (rest.isLost) this.lostBytes -= less;
    if (rest.isResent) this.resentBytes -= less;
  }

  #indexFrom(seq: number): number {
    let low = 0;
    let high = this.#list.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      const flight = this.#list[middle];
      if (flight !== undefined && seqDiff(flight.start, seq) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #noteArrived(flight: SentSegment, nowMs: number): void {
    const rttMs = nowMs - flight.sentMs;
    // The ACK is too early for the retransmission, so it acknowledges the original.
    if (flight.wasResent && rttMs < this.#rtt.minMs) return;
    if (!flight.wasResent && seqDiff(flight.end, this.#highestArrived) < 0) {
      this.#hasReordering = true;
    }
    const isLater = flight.sentMs > this.#rackSentMs ||
      (flight.sentMs === this.#rackSentMs && seqDiff(flight.end, this.#rackEnd) > 0);
    if (!isLater) return;
    this.#rackSentMs = flight.sentMs;
    this.#rackEnd = flight.end;
    this.#rackRttMs = rttMs;
  }

  #reorderingWindowMs(isRecovering: boolean): number {
    const isSure = isRecovering || this.sackedBytes >= DUPLICATE_THRESHOLD * this.#mss;
    if (!this.#hasReordering && isSure) return 0;
    const quarterMs = this.#rtt.minMs === Infinity ? 0 : this.#rtt.minMs / 4;
    return Math.min(this.#reorderingSteps * quarterMs, this.#rtt.smoothedMs);
  }

  #markLost(flight: SentSegment): void {
    if (flight.isResent) this.resentBytes -= lengthOf(flight);
    if (!flight.isLost) this.lostBytes += lengthOf(flight);
    flight.isLost = true;
    flight.isResent = false;
    this.#lostFrom = 0;
  }

  #uncount(flight: SentSegment): void {
    const length = lengthOf(flight);
    if (flight.isSacked) this.sackedBytes -= length;
    if (flight.isLost) this.lostBytes -= length;
    if (flight.isResent) this.resentBytes -= length;
  }
}

/** The length of a segment in sequence numbers. */
export function lengthOf(flight: SentSegment): number {
  return seqDiff(flight.end, flight.start);
}
