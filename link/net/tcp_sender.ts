// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The sending half of a TCP connection: buffers outgoing data and selects the next bytes to send.
 *
 * @module
 */

import { NEVER } from "../../lib/base/timers.ts";
import { Ring, type RingPool } from "./ring.ts";
import { Congestion } from "./tcp_congestion.ts";
import { lengthOf, type SentSegment, SentSegments } from "./tcp_flights.ts";
import { BURST_SEGMENTS, Pacing } from "./tcp_pacing.ts";
import { RoundTrip } from "./tcp_rtt.ts";
import { SlowStart } from "./tcp_slow_start.ts";
import { type SackBlock, seqAdd, seqDiff } from "./tcp_segment.ts";

const SMALLEST_BUFFER = 128 * 1024;
const LARGEST_BUFFER = 1024 * 1024;
/** Less free buffer space is not worth waking a writer for. */
const SMALLEST_WRITE = 4096;
/**
 * The congestion window grows only if at least this fraction was in flight; less says nothing about
 * the path's capacity.
 */
const USED_PART = 0.75;
/** The resolution of echoed timestamps. */
const CLOCK_MS = 1;

/** The range of the stream that one segment carries. */
export interface SegmentRange {
  readonly seq: number;
  readonly length: number;
  readonly isFin: boolean;
}

/** The result of processing an ACK. */
export interface Acked {
  /** The number of newly acknowledged bytes. */
  readonly bytes: number;
  /** The delay until the next loss check, in ms; `Infinity` if none is needed. */
  readonly reorderingMs: number;
}

/** The sending half. */
export class TcpSender {
  /** The oldest unacknowledged sequence number (SND.UNA), and the next one to send (SND.NXT). */
  unacked: number;
  next: number;
  /** The peer's receive window, in bytes. */
  window = 0;
  /** Whether a FIN follows the buffered bytes. */
  isFinQueued = false;
  isFinAcked = false;
  readonly rtt = new RoundTrip();
  readonly #congestion: Congestion;
  readonly #flights: SentSegments;
  readonly #mss: number;
  readonly #ring: Ring;
  readonly #pacing = new Pacing();
  readonly #slowStart = new SlowStart();
  #buffered = 0;
  #isFinSent = false;
  #recoveryEnd: number | undefined;
  #isAfterTimeout = false;
  #isWindowLimited = false;
  #lastSentMs = 0;
  /**
   * The number of retransmissions in this recovery that the peer has not reported as duplicates.
   */
  #resendsToUndo = 0;
  /**
   * When the first retransmission of this recovery was sent, and the sequence range that all of
   * them span.
   */
  #firstResendMs = 0;
  #resentStart = 0;
  #resentEnd = 0;

  constructor(firstSeq: number, mss: number, pool: RingPool) {
    this.unacked = this.next = firstSeq;
    this.#mss = mss;
    this.#ring = new Ring(pool);
    this.#congestion = new Congestion(mss);
    this.#flights = new SentSegments(firstSeq, mss, this.rtt);
  }

  /** Whether any segment is unacknowledged. */
  get hasFlight(): boolean {
    return this.#flights.length > 0;
  }

  /**
   * Whether loss recovery is in progress, or SACKs have reported a gap that is not yet marked as
   * lost.
   */
  get isRepairing(): boolean {
    return this.#recoveryEnd !== undefined || this.#flights.sackedBytes > 0;
  }

  /** Whether data or a FIN is waiting while the peer's window is zero. */
  get isBlocked(): boolean {
    return this.window === 0 && (this.#buffered > 0 || (this.isFinQueued && !this.isFinAcked));
  }

  /** The number of bytes that {@linkcode push} currently accepts. */
  get room(): number {
    const wanted = 2 * Math.floor(this.#congestion.windowBytes);
    const limit = Math.min(Math.max(wanted, SMALLEST_BUFFER), LARGEST_BUFFER);
    const room = limit - this.#buffered;
    return room < SMALLEST_WRITE ? 0 : room;
  }

  /** The number of buffered bytes that have not been sent yet. */
  get unsent(): number {
    const finLength = this.#isFinSent && !this.isFinAcked ? 1 : 0;
    return this.#buffered - seqDiff(this.next, this.unacked) + finLength;
  }

  /** The sequence number for a segment without data, clamped to the peer's window. */
  get ackSeq(): number {
    const inFlight = seqDiff(this.next, this.unacked);
    return inFlight > this.window ? seqAdd(this.unacked, this.window) : this.next;
  }

  /** Appends bytes to the send buffer. */
  push(data: Uint8Array): void {
    this.#ring.write(this.#buffered, data);
    this.#buffered += data.length;
  }

  /** Copies the payload of a segment from the send buffer. */
  copy(piece: SegmentRange, target: Uint8Array, offset: number): void {
    this.#ring.copy(seqDiff(piece.seq, this.unacked), piece.length, target, offset);
  }

  /**
   * When pacing allows the next segment, in ms of the clock; `NEVER` if there is nothing to send.
   */
  get paceMs(): number {
    const hasPiece = this.unsent > 0 || this.#flights.nextLost() !== undefined;
    return hasPiece ? this.#pacing.nextMs : NEVER;
  }

  /** The next segment that may be sent now: retransmissions first, then new data. */
  nextPiece(nowMs: number): SegmentRange | undefined {
    const isShort = seqDiff(this.next, this.unacked) + this.unsent <= BURST_SEGMENTS * this.#mss;
    if (isShort) this.#pacing.reset();
    if (this.#pacing.isHeld(nowMs)) return undefined;
    const pipe = this.#pipe();
    if (pipe === 0 && nowMs - this.#lastSentMs > this.rtt.timeoutMs) this.#congestion.idle();
    const lost = this.#flights.nextLost();
    if (lost === undefined) return this.#newPiece(pipe, nowMs);
    const isFull = pipe + lengthOf(lost) > this.#congestion.windowBytes;
    return isFull && pipe > 0 ? undefined : this.#again(lost, nowMs);
  }

  /** The segment for a tail loss probe: new data if possible, otherwise the last segment again. */
  probePiece(nowMs: number): SegmentRange | undefined {
    const byPeer = this.window - seqDiff(this.next, this.unacked);
    const fresh = byPeer > 0 ? this.#cut(Math.min(this.#mss, byPeer), nowMs) : undefined;
    const { last } = this.#flights;
    if (fresh !== undefined || last === undefined) return fresh;
    return this.#again(last, nowMs);
  }

  /**
   * The segment for a zero window probe: the oldest unacknowledged segment, or else one new byte.
   */
  windowProbe(nowMs: number): SegmentRange | undefined {
    const { first } = this.#flights;
    return first === undefined ? this.#cut(1, nowMs) : this.#pieceOf(first);
  }

  /**
   * Processes an ACK whose number lies between `unacked` and `next`.
   *
   * @param echoMs The send time that the ACK echoes in its timestamp option, if any.
   */
  acknowledge(
    ack: number,
    sacks: readonly SackBlock[],
    nowMs: number,
    echoMs: number | undefined = undefined,
  ): Acked {
    const pipeBefore = this.#pipe();
    const sackedBefore = this.#flights.sackedBytes;
    const wasRecovering = this.#recoveryEnd !== undefined;
    const bytes = seqDiff(ack, this.unacked);
    this.#flights.acknowledge(ack, nowMs, echoMs);
    if (bytes > 0) this.#consume(bytes);
    const [first] = sacks;
    // A first SACK block below the ACK number reports duplicate data (D-SACK, RFC 2883).
    if (first !== undefined && seqDiff(first.end, ack) <= 0) this.#noteSpurious(first);
    if (bytes > 0 && echoMs !== undefined && this.#isAnsweredByFirst(ack, echoMs)) this.#undo();
    for (const block of sacks) this.#flights.sack(block, nowMs);
    const delivered = bytes + this.#flights.sackedBytes - sackedBefore;
    const reorderingMs = this.detectLoss(nowMs);
    const isOver = this.#slowStart.noteAck(ack, this.next, this.rtt.takeLatest());
    if (isOver && this.#congestion.isSlowStart) this.#congestion.endSlowStart();
    this.#adjust(delivered, bytes, pipeBefore, wasRecovering, nowMs);
    return { bytes, reorderingMs };
  }

  /** Detects lost segments, and returns the delay until the next check, in ms. */
  detectLoss(nowMs: number): number {
    const isRecovering = this.#recoveryEnd !== undefined;
    const { hasLoss, waitMs } = this.#flights.detectLoss(isRecovering, nowMs);
    if (hasLoss && !isRecovering) {
      this.#recoveryEnd = this.next;
      this.#resendsToUndo = 0;
      this.#congestion.startRecovery(
        seqDiff(this.next, this.unacked) - this.#flights.sackedBytes,
      );
      this.#congestion.recover(0, this.#pipe());
    }
    return waitMs;
  }

  /** The retransmission timer expired: everything unacknowledged counts as lost. */
  timeout(): void {
    this.#flights.loseAll();
    this.#pacing.reset();
    this.#congestion.timeout(!this.#isAfterTimeout);
    this.#isAfterTimeout = true;
    this.#recoveryEnd = this.next;
    this.#resendsToUndo = 0;
    this.rtt.backOff();
  }

  /** Called when a zero window opens: the probes that the peer had to drop are retransmitted. */
  reopen(): void {
    this.#flights.loseAll();
  }

  /** Frees the buffer. Nothing can be sent afterwards. */
  release(): void {
    this.#ring.release();
    this.#flights.clear();
    this.#buffered = 0;
    this.isFinAcked = true;
    this.unacked = this.next;
  }

  /** Bytes that are believed to be in the network. */
  #pipe(): number {
    const { sackedBytes, lostBytes, resentBytes } = this.#flights;
    return seqDiff(this.next, this.unacked) - sackedBytes - lostBytes + resentBytes;
  }

  #newPiece(pipe: number, nowMs: number): SegmentRange | undefined {
    const wanted = Math.min(this.unsent, this.#mss);
    if (wanted <= 0 && !(this.isFinQueued && !this.#isFinSent)) return undefined;
    if (pipe > 0 && pipe + wanted > this.#congestion.windowBytes) {
      this.#isWindowLimited = true;
      return undefined;
    }
    if (wanted <= 0) return this.#cut(0, nowMs);
    const inFlight = seqDiff(this.next, this.unacked);
    const byPeer = this.window - inFlight;
    // Avoid silly window syndrome: leave a tiny window unused while ACKs for data in flight will
    // open it further.
    if (byPeer <= 0 || (byPeer < wanted && inFlight > 0)) return undefined;
    return this.#cut(Math.min(wanted, byPeer), nowMs);
  }

  #cut(limit: number, nowMs: number): SegmentRange | undefined {
    const length = Math.min(limit, this.unsent);
    const isFin = this.isFinQueued && !this.#isFinSent && length === this.unsent;
    if (length <= 0 && !isFin) return undefined;
    const seq = this.next;
    this.next = seqAdd(seq, length + (isFin ? 1 : 0));
    if (isFin) this.#isFinSent = true;
    this.#flights.add(seq, this.next, nowMs);
    this.#noteSent(length, nowMs);
    return { seq, length, isFin };
  }

  #again(flight: SentSegment, nowMs: number): SegmentRange {
    this.#flights.resend(flight, nowMs);
    this.#noteSent(lengthOf(flight), nowMs);
    // A probe outside recovery is not caused by a loss, so its D-SACK must not undo the previous
    // recovery.
    if (this.#recoveryEnd === undefined) this.#resendsToUndo = 0;
    else this.#noteResend(flight, nowMs);
    return this.#pieceOf(flight);
  }

  #noteSent(bytes: number, nowMs: number): void {
    const { targetBytes, isSlowStart } = this.#congestion;
    this.#congestion.sent(bytes);
    const window = Math.min(targetBytes, Math.max(this.window, this.#mss));
    this.#pacing.sent(bytes, window, isSlowStart, this.rtt.smoothedMs, nowMs);
    this.#lastSentMs = nowMs;
  }

  #noteResend({ start, end }: SentSegment, nowMs: number): void {
    if (this.#resendsToUndo++ === 0) {
      this.#firstResendMs = nowMs;
      this.#resentStart = start;
      this.#resentEnd = end;
    }
    if (seqDiff(start, this.#resentStart) < 0) this.#resentStart = start;
    if (seqDiff(end, this.#resentEnd) > 0) this.#resentEnd = end;
  }

  #pieceOf(flight: SentSegment): SegmentRange {
    const isFin = this.#isFinSent && flight.end === this.next;
    return { seq: flight.start, length: lengthOf(flight) - (isFin ? 1 : 0), isFin };
  }

  #consume(bytes: number): void {
    if (this.#isFinSent && bytes === seqDiff(this.next, this.unacked)) this.isFinAcked = true;
    const length = bytes - (this.isFinAcked ? 1 : 0);
    this.#ring.consume(length);
    this.#buffered -= length;
    this.unacked = seqAdd(this.unacked, bytes);
    if (this.#buffered === 0) this.#ring.release();
  }

  /**
   * Handles a D-SACK. If all retransmissions of a recovery were spurious, the window reduction is
   * undone.
   */
  #noteSpurious({ start }: SackBlock): void {
    this.#flights.noteSpurious();
    // Ignore retransmissions from before this recovery.
    if (this.#resendsToUndo === 0 || seqDiff(start, this.#resentStart) < 0) return;
    if (--this.#resendsToUndo === 0) this.#undo();
  }

  /**
   * Whether the originals of all retransmissions in this recovery were only delayed: the ACK echoes
   * a timestamp from before the first retransmission (Eifel detection, RFC 3522).
   */
  #isAnsweredByFirst(ack: number, echoMs: number): boolean {
    return this.#recoveryEnd !== undefined && !this.#isAfterTimeout && this.#resendsToUndo > 0 &&
      seqDiff(ack, this.#resentEnd) >= 0 && echoMs < this.#firstResendMs - CLOCK_MS;
  }

  #undo(): void {
    this.#flights.noteReordering();
    this.#congestion.undo();
    this.#resendsToUndo = 0;
    this.#recoveryEnd = undefined;
    this.#isAfterTimeout = false;
  }

  #adjust(
    delivered: number,
    bytes: number,
    pipeBefore: number,
    wasRecovering: boolean,
    nowMs: number,
  ): void {
    if (this.#recoveryEnd !== undefined && seqDiff(this.unacked, this.#recoveryEnd) >= 0) {
      this.#recoveryEnd = undefined;
      this.#isAfterTimeout = false;
      this.#congestion.endRecovery();
    }
    if (this.#isAfterTimeout) {
      this.#congestion.grow(bytes, this.rtt.smoothedMs, nowMs);
    } else if (this.#recoveryEnd !== undefined) {
      this.#congestion.recover(delivered, this.#pipe());
    } else if (bytes > 0 && !wasRecovering) {
      const isUsed = this.#isWindowLimited || pipeBefore > USED_PART * this.#congestion.windowBytes;
      if (isUsed) {
        this.#congestion.grow(bytes, this.rtt.smoothedMs, nowMs, this.#slowStart.divisor);
      }
      this.#isWindowLimited = false;
    }
  }
}
