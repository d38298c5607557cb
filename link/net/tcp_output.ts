// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds and sends the data segments and acknowledgements of a TCP connection. @module */

import { NEVER } from "../../lib/base/timers.ts";
import type { TcpDeadlines } from "./tcp_deadlines.ts";
import { type FillPayload, INITIAL_WINDOW, type TcpHost, type TcpPath } from "./tcp_host.ts";
import type { NegotiatedOptions } from "./tcp_options.ts";
import type { Received, TcpReceiver } from "./tcp_receiver.ts";
import { ACK, FIN, PSH, seqAdd, seqDiff, SYN, type TcpOptions } from "./tcp_segment.ts";
import type { SegmentRange, TcpSender } from "./tcp_sender.ts";

const DELAYED_ACK_MS = 40;
/** Delayed ACKs are due at multiples of this time, so that connections share a wake-up. */
const ACK_TICK_MS = 20;
/**
 * The number of initial segments that get no delayed ACK, so that the peer's slow start is faster.
 */
const QUICK_ACKS = 16;
/**
 * Smaller segments get no quick ACK: they are not part of a bulk transfer, and the response carries
 * the ACK.
 */
const QUICK_FROM_BYTES = 1000;
/** The maximum number of segments per ACK. More would stall the peer's ACK clock. */
const MAX_UNACKED = 32;

/**
 * The rate limit for challenge ACKs (RFC 5961), which include replies to keepalives. It applies per
 * connection: a shared limit would leave the keepalives of a large fleet unanswered.
 */
const CHALLENGES_PER_SECOND = 10;

/**
 * The components of a connection. The sender and the receiver are replaced when the peer's SYN
 * arrives.
 */
export interface TcpParts {
  readonly host: TcpHost;
  readonly path: TcpPath;
  readonly initialSeq: number;
  readonly agreement: NegotiatedOptions;
  readonly deadlines: TcpDeadlines;
  sender: TcpSender;
  receiver: TcpReceiver;
}

/** Sends the segments of a connection. */
export class TcpOutput {
  /** The acknowledgement number of the last ACK that we sent. */
  lastAckSent = 0;
  /** Whether the connection has ended, so that nothing more is sent. */
  isClosed = false;
  /** Whether the next flush must send an ACK. */
  isAckDue = false;
  readonly #parts: TcpParts;
  #quickAcks = QUICK_ACKS;
  #segmentsToAck = 0;
  #isDeferred = false;
  #challengeSecond = 0;
  #challenges = 0;

  constructor(parts: TcpParts) {
    this.#parts = parts;
  }

  /** Sends our SYN or SYN-ACK. */
  sendSyn(isAnswer: boolean, nowMs: number): void {
    const { host, path, agreement, receiver, initialSeq } = this.#parts;
    host.emit(path, {
      sourcePort: path.localPort,
      destinationPort: path.remotePort,
      seq: initialSeq,
      ack: isAnswer ? receiver.nextSeq : 0,
      flags: isAnswer ? SYN | ACK : SYN,
      window: INITIAL_WINDOW,
      options: agreement.synOptions(isAnswer, nowMs),
    }, 0);
    if (isAnswer) this.lastAckSent = receiver.nextSeq;
  }

  /** Sends all data that may be sent now, then an ACK if one is still due. */
  flush(nowMs: number): void {
    const { sender, deadlines } = this.#parts;
    let piece = sender.nextPiece(nowMs);
    while (piece !== undefined) {
      this.sendPiece(piece, nowMs);
      piece = sender.nextPiece(nowMs);
    }
    deadlines.pace = sender.paceMs > nowMs ? sender.paceMs : NEVER;
    if (this.isAckDue) this.sendAck();
  }

  /** Sends one data segment. */
  sendPiece(piece: SegmentRange, nowMs = this.#parts.host.nowMs()): void {
    const { sender, agreement } = this.#parts;
    const isLast = piece.length > 0 && sender.unsent === 0 &&
      seqDiff(seqAdd(piece.seq, piece.length), sender.next) >= 0;
    const flags = ACK | (piece.isFin ? FIN : 0) | (isLast ? PSH : 0);
    this.emit(flags, piece.seq, agreement.options(nowMs), piece.length, (packet, offset) => {
      sender.copy(piece, packet, offset);
    });
  }

  /** Sends an ACK, with SACK blocks for gaps and duplicates. */
  sendAck(): void {
    const { sender, receiver, agreement, host } = this.#parts;
    const options = agreement.options(host.nowMs());
    if (agreement.hasSack && receiver.hasReport) options.sacks = receiver.sackBlocks();
    this.emit(ACK, sender.ackSeq, options);
  }

  /** Schedules a challenge ACK, unless the rate limit is exceeded. */
  challenge(nowMs: number): void {
    const second = nowMs / 1000 | 0;
    if (second !== this.#challengeSecond) this.#challenges = 0;
    this.#challengeSecond = second;
    if (this.#challenges++ < CHALLENGES_PER_SECOND) this.isAckDue = true;
  }

  /** Decides when a segment with payload is acknowledged. */
  noteReceived(received: Received, bytes: number, isUrgent: boolean, nowMs: number): void {
    const { deadlines } = this.#parts;
    this.#segmentsToAck++;
    const isQuick = bytes >= QUICK_FROM_BYTES && this.#quickAcks > 0;
    if (isQuick) this.#quickAcks--;
    const isNow = received !== "inOrder" || isUrgent;
    if (isNow || this.#segmentsToAck >= MAX_UNACKED) this.isAckDue = true;
    else if (isQuick || this.#segmentsToAck >= 2) this.#ackAfterTurn();
    else if (deadlines.delayedAck === NEVER) {
      deadlines.delayedAck = nowMs + DELAYED_ACK_MS - nowMs % ACK_TICK_MS;
    }
  }

  /**
   * Sends one ACK for all segments that arrived in the same batch, as with receive offload in a
   * network driver.
   */
  #ackAfterTurn(): void {
    if (this.#isDeferred) return;
    this.#isDeferred = true;
    this.#parts.host.defer(() => {
      this.#isDeferred = false;
      if (this.#segmentsToAck > 0 && !this.isClosed) this.sendAck();
    });
  }

  /** Sends one segment. */
  emit(flags: number, seq: number, options: TcpOptions, length = 0, fill?: FillPayload): void {
    const { host, path, receiver, agreement, deadlines } = this.#parts;
    host.emit(
      path,
      {
        sourcePort: path.localPort,
        destinationPort: path.remotePort,
        seq,
        ack: flags & ACK ? receiver.nextSeq : 0,
        flags,
        window: agreement.wireWindow(receiver.updateWindow()),
        options,
      },
      length,
      fill,
    );
    if (!(flags & ACK)) return;
    this.lastAckSent = receiver.nextSeq;
    this.#segmentsToAck = 0;
    this.isAckDue = false;
    deadlines.delayedAck = NEVER;
  }
}
