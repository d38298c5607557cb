// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Handles a silent TCP peer: retransmissions, probes and keepalives, and finally a timeout.
 *
 * @module
 */

import { NEVER } from "../../lib/base/timers.ts";
import type { TcpOutput, TcpParts } from "./tcp_output.ts";
import { ACK, seqAdd } from "./tcp_segment.ts";

const SYN_RETRY_MS = 1000;
const SYN_ATTEMPTS = 6;
const RETRANSMIT_ATTEMPTS = 10;
const MAX_PERSIST_MS = 60_000;
/** A connection times out if its peer has a zero window and sends nothing for this long. */
const SILENT_PEER_MS = 120_000;
/** The peer's delayed ACK timeout, plus a small margin. */
const PEER_ACK_DELAY_MS = 42;

/** The action that the connection must take after a timer has fired. */
export type Verdict = "goOn" | "sendSyn" | "giveUp";

/** The retransmission, probe and keepalive timeouts of a connection. */
export class TcpRetries {
  readonly #parts: TcpParts;
  readonly #output: TcpOutput;
  /** The number of timeouts since new data was last acknowledged. */
  #attempts = 0;
  #isProbeSent = false;
  #sentSyns = 0;
  #lastReceivedMs: number;
  #keepaliveProbes = 0;

  constructor(parts: TcpParts, output: TcpOutput) {
    this.#parts = parts;
    this.#output = output;
    this.#lastReceivedMs = parts.host.nowMs();
  }

  /** Starts the retransmission timer after a SYN was sent. */
  noteSyn(nowMs: number): void {
    this.#sentSyns++;
    this.#parts.deadlines.retransmit = nowMs + SYN_RETRY_MS * 2 ** this.#attempts;
  }

  /** Records that the peer's SYN arrived. */
  noteAnswered(): void {
    this.#attempts = 0;
  }

  /** The handshake is complete. */
  noteEstablished(nowMs: number): void {
    if (this.#sentSyns > 1) this.#parts.sender.rtt.noteSlowHandshake();
    this.#attempts = 0;
    this.#parts.deadlines.retransmit = NEVER;
    this.#parts.deadlines.keepalive = nowMs + this.#parts.host.keepalive.idleMs;
  }

  /** Records that a segment arrived, which shows that the peer is alive. */
  noteReceived(nowMs: number): void {
    this.#lastReceivedMs = nowMs;
    this.#keepaliveProbes = 0;
  }

  /** Records that new data was acknowledged. */
  noteAcked(): void {
    this.#attempts = 0;
    this.#isProbeSent = false;
    this.#parts.deadlines.retransmit = NEVER;
  }

  /** Records that the peer advertised a nonzero window. */
  noteWindow(): void {
    if (this.#parts.deadlines.persist === NEVER) return;
    this.#parts.deadlines.persist = NEVER;
    this.#attempts = 0;
    this.#parts.sender.reopen();
  }

  /**
   * Sets the retransmission and probe deadlines for data in flight, or the persist deadline for a
   * zero window.
   */
  update(nowMs: number): void {
    const { sender, deadlines } = this.#parts;
    if (sender.isBlocked) {
      const persistMs = deadlines.persist;
      deadlines.clearSending();
      const waitMs = Math.min(MAX_PERSIST_MS, sender.rtt.timeoutMs * 2 ** this.#attempts);
      deadlines.persist = persistMs === NEVER ? nowMs + waitMs : persistMs;
      return;
    }
    if (!sender.hasFlight) return deadlines.clearSending();
    if (deadlines.retransmit === NEVER) deadlines.retransmit = nowMs + sender.rtt.timeoutMs;
    const canProbe = sender.rtt.isKnown && !sender.isRepairing && !this.#isProbeSent;
    const probeMs = 2 * sender.rtt.smoothedMs + PEER_ACK_DELAY_MS;
    deadlines.probe = canProbe ? nowMs + probeMs : NEVER;
  }

  /** Handles the expired deadlines, and returns the action that the connection must take. */
  run(isSynchronized: boolean, nowMs: number): Verdict {
    const { deadlines, sender } = this.#parts;
    if (nowMs >= deadlines.delayedAck) this.#output.isAckDue = true;
    if (nowMs >= deadlines.reordering) deadlines.reordering = nowMs + sender.detectLoss(nowMs);
    if (nowMs >= deadlines.persist && !this.#probeWindow(nowMs)) return "giveUp";
    if (nowMs >= deadlines.retransmit) {
      deadlines.retransmit = NEVER;
      this.#attempts++;
      if (!isSynchronized) return this.#attempts < SYN_ATTEMPTS ? "sendSyn" : "giveUp";
      if (this.#attempts > RETRANSMIT_ATTEMPTS) return "giveUp";
      sender.timeout();
    } else if (nowMs >= deadlines.probe) {
      this.#probeLoss(nowMs);
    }
    return nowMs >= deadlines.keepalive && !this.#keepAlive(nowMs) ? "giveUp" : "goOn";
  }

  #probeLoss(nowMs: number): void {
    const { sender, deadlines } = this.#parts;
    this.#isProbeSent = true;
    deadlines.probe = NEVER;
    const piece = sender.probePiece(nowMs);
    if (piece !== undefined) this.#output.sendPiece(piece);
    deadlines.retransmit = nowMs + sender.rtt.timeoutMs;
  }

  #probeWindow(nowMs: number): boolean {
    this.#parts.deadlines.persist = NEVER;
    this.#attempts++;
    // A peer that answers probes may keep a zero window forever; a silent peer is considered dead.
    if (nowMs - this.#lastReceivedMs > SILENT_PEER_MS) return false;
    const piece = this.#parts.sender.windowProbe(nowMs);
    if (piece !== undefined) this.#output.sendPiece(piece);
    return true;
  }

  #keepAlive(nowMs: number): boolean {
    const { deadlines, sender, agreement, host: { keepalive } } = this.#parts;
    if (nowMs - this.#lastReceivedMs < keepalive.idleMs) {
      deadlines.keepalive = this.#lastReceivedMs + keepalive.idleMs;
      return true;
    }
    if (this.#keepaliveProbes >= keepalive.probes) return false;
    this.#keepaliveProbes++;
    deadlines.keepalive = nowMs + keepalive.intervalMs;
    // A segment with an already acknowledged sequence number makes the peer send an ACK.
    this.#output.emit(ACK, seqAdd(sender.unacked, -1), agreement.options(nowMs));
    return true;
  }
}
