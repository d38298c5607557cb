// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reports the machines that fail the TLS handshake. They never send a request, so nothing else shows
 * them.
 *
 * @module
 */

import { LRUCache } from "lru-cache";
import type { Clock } from "../../lib/base/clock.ts";
import type { Logger } from "../../lib/base/log.ts";
import type { HandshakeObserver } from "../../lib/rpc/stream/tls_listener.ts";
import { JoinReason } from "../../resources/reasons/join.ts";
import type { JoinRefusals } from "./refusals.ts";

export interface HandshakeOptions {
  readonly refusals: JoinRefusals;
  /** The certificate is from the built-in join CA. */
  readonly isBuiltIn: boolean;
  readonly clock: Pick<Clock, "nowMs">;
  readonly log: Logger;
}

/** At each boot, Talos tries to join before it has read the configuration with the CA. */
const EXPECTED_FAILURES = 3;
const MAX_ADDRESSES = 1_000;

/** A failure is logged once in this time, because callers are not authenticated. */
const QUIET_MS = 60_000;

/** Lists an address as refused while its handshakes keep failing. */
export function reportHandshakes(
  { refusals, isBuiltIn, clock, log }: HandshakeOptions,
): HandshakeObserver {
  const cause = isBuiltIn
    ? "it lacks the server's join CA, as stock images and hand-written kernel arguments do"
    : "it does not trust the certificate, or its clock is wrong";
  const reason = JoinReason.JoinHandshakeFailed(
    `the machine fails the TLS handshake: ${cause}, or its join URL begins with grpc://`,
  );
  const failures = new LRUCache<string, number>({ max: MAX_ADDRESSES });
  const onError = (error: unknown): void => log.debug("cannot record a refusal", { error });
  let loggedMs = -Infinity;
  return (address, error) => {
    if (error === undefined) {
      if (failures.delete(address)) refusals.clearUnauthenticated(reason, address).catch(onError);
      return;
    }
    const count = (failures.get(address) ?? 0) + 1;
    failures.set(address, count);
    if (count <= EXPECTED_FAILURES) return;
    refusals.recordUnauthenticated(reason, address).catch(onError);
    if (Math.abs(clock.nowMs() - loggedMs) < QUIET_MS) return;
    loggedMs = clock.nowMs();
    log.info("machine refused", { address, reason: reason.message, error });
  };
}
