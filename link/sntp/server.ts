// SPDX-License-Identifier: AGPL-3.0-or-later

/** An SNTP server for the host's clock. @module */

import type { GuardedClock } from "../../lib/base/guarded_clock.ts";
import type { UdpBind } from "../udp/udp.ts";
import { encodeReply, isRequest } from "./packet.ts";

/** What the server did with a datagram. */
export type SntpResult = "answered" | "unsynchronized" | "invalid" | "rate_limited";

export interface SntpOptions {
  readonly nowMs: () => number;
  readonly isSynchronized: () => boolean;
  readonly onResult: (result: SntpResult) => void;
  /** The clock of the rate limits. */
  readonly monotonicMs?: () => number;
}

/**
 * Replies per second. Source addresses can be forged, so this limits the traffic that a third party
 * can be sent. Talos asks at most once per second, and many machines may share an address.
 */
const REPLIES_PER_ADDRESS = 100;
const REPLIES_IN_TOTAL = 10_000;

/** Answers requests until the socket is closed. */
export function serveSntp(
  socket: Pick<UdpBind, "run" | "send">,
  { nowMs, isSynchronized, onResult, monotonicMs = () => performance.now() }: SntpOptions,
): Promise<void> {
  const counts = new Map<string, number>();
  let [second, total] = [0, 0];
  return socket.run((datagram, source) => {
    if (!isRequest(datagram)) return onResult("invalid");
    const now = Math.floor(monotonicMs() / 1000);
    if (now !== second) {
      [second, total] = [now, 0];
      counts.clear();
    }
    const count = counts.get(source.hostname) ?? 0;
    if (count >= REPLIES_PER_ADDRESS || total >= REPLIES_IN_TOTAL) return onResult("rate_limited");
    counts.set(source.hostname, count + 1);
    total++;
    const isTrusted = isSynchronized();
    socket.send(encodeReply(datagram, nowMs(), isTrusted), source);
    onResult(isTrusted ? "answered" : "unsynchronized");
  });
}

/**
 * Returns a function that says whether the host's time may be served as synchronized. That is not
 * so while the clock is behind the last confirmed time, or has jumped away from it.
 *
 * After a start, a time ahead of the confirmed time is accepted: it cannot be told from downtime.
 */
export function createSynchronizationCheck(
  clock: Pick<GuardedClock, "nowMs" | "bounds">,
): () => boolean {
  let wasConfirmed = false;
  return () => {
    const { earliestMs, latestMs } = clock.bounds();
    if (earliestMs === latestMs) return wasConfirmed = true;
    // One bound is the system time, and the other is the confirmed time.
    const isAhead = clock.nowMs() > (earliestMs + latestMs) / 2;
    return isAhead && !wasConfirmed;
  };
}
