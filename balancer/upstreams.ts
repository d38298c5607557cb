// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Health-checks the upstreams of one load balancer, and picks one round-robin for each connection.
 *
 * @module
 */

import { withListeningTimeout } from "../lib/base/event_loop_lag.ts";
import { alignedPauseMs, type Clock } from "../lib/base/clock.ts";
import { formatError } from "../lib/base/errors.ts";
import { readHostPort } from "../lib/lang/host_port.ts";
import type { ByteStream } from "../lib/rpc/stream/stream.ts";

/** Opens streams to upstreams. */
export interface UpstreamDialer {
  dial(address: string, port: number, options: { signal?: AbortSignal }): Promise<ByteStream>;
}

/**
 * Returns why an upstream is unhealthy, or an empty string if it is healthy. Must have a timeout.
 */
export type UpstreamCheck = (
  id: string,
  upstream: string,
  options: { readonly signal: AbortSignal },
) => Promise<string>;

export interface UpstreamsOptions {
  readonly net: UpstreamDialer;
  readonly clock: Clock;
  readonly check: (upstream: string) => Promise<string>;
  /** The delay before the next probes, depending on whether all upstreams are healthy. */
  readonly pauseMs: (areAllHealthy: boolean) => number;
  /** Whether nothing depends on frequent probes at present. Asked after each delay. */
  readonly mayRest: () => boolean;
  /** Called when the result of a health check has changed. */
  readonly onChange: () => void;
  readonly signal: AbortSignal;
}

/** A changing set of upstreams, `address:port` each. */
export interface Upstreams {
  /** Replaces the set and probes it at once; the same set again changes nothing. */
  set(upstreams: readonly string[]): void;
  isAnyHealthy(): boolean;
  /** The reasons of the failed health checks. */
  reasons(): readonly string[];
  /** Connects to the next upstream that accepts, trying healthy ones first. */
  connect(): Promise<ByteStream | undefined>;
}

const DIAL_TIMEOUT_MS = 5_000;

/** The longest time without probes while they may rest. */
const REST_MS = 30_000;

const UNCHECKED = "not checked yet";

/** Probes upstreams until the signal aborts. */
export function watchUpstreams(first: readonly string[], options: UpstreamsOptions): Upstreams {
  const { net, check, signal } = options;
  // The last check result of each upstream; empty means healthy.
  const verdicts = new Map(first.map((upstream) => [upstream, UNCHECKED]));
  let upstreams = [...first];
  let turn = 0;
  let pause = new AbortController();
  const isHealthy = (upstream: string): boolean => verdicts.get(upstream) === "";
  const judge = (upstream: string, verdict: string): void => {
    // Ignore an unchanged result, and the result of an upstream that was removed during its probe.
    if ((verdicts.get(upstream) ?? verdict) === verdict) return;
    verdicts.set(upstream, verdict);
    options.onChange();
  };
  const probe = async (upstream: string): Promise<void> =>
    judge(upstream, await check(upstream).catch(formatError));
  const waitForNextRound = async (wake: AbortSignal): Promise<void> => {
    const areAllHealthy = upstreams.every(isHealthy);
    const pauseMs = options.pauseMs(areAllHealthy);
    for (let waitedMs = pauseMs;; waitedMs += pauseMs) {
      await options.clock.sleep(alignedPauseMs(options.clock.nowMs(), pauseMs), wake);
      if (wake.aborted || !areAllHealthy || waitedMs + pauseMs > REST_MS) return;
      if (!options.mayRest()) return;
    }
  };
  const probeUntilStopped = async (): Promise<void> => {
    while (!signal.aborted) {
      pause = new AbortController();
      const wake = AbortSignal.any([signal, pause.signal]);
      // Each result is recorded as it arrives, so a hung upstream delays no other.
      await Promise.all(upstreams.map(probe));
      if (signal.aborted) return;
      await waitForNextRound(wake);
    }
  };
  void probeUntilStopped();
  return {
    set: (wanted) => {
      if (wanted.length === upstreams.length && wanted.every((u, i) => u === upstreams[i])) return;
      upstreams = [...wanted];
      for (const known of verdicts.keys()) if (!wanted.includes(known)) verdicts.delete(known);
      for (const added of wanted) if (!verdicts.has(added)) verdicts.set(added, UNCHECKED);
      options.onChange();
      pause.abort();
    },
    isAnyHealthy: () => upstreams.some(isHealthy),
    reasons: () => [...new Set(verdicts.values())].filter((verdict) => verdict !== ""),
    connect: async () => {
      const start = turn++;
      const inTurn = (some: readonly string[]): string[] =>
        some.map((_, index) => some[(start + index) % some.length] ?? "");
      const [healthy, others] = [
        upstreams.filter(isHealthy),
        upstreams.filter((u) => !isHealthy(u)),
      ];
      // An unhealthy API server may still be good enough for the user who is fixing it.
      for (const upstream of [...inTurn(healthy), ...inTurn(others)]) {
        try {
          return await dial(upstream, net, signal);
        } catch (error) {
          // The upstream counts as unhealthy until a probe succeeds again.
          if (isHealthy(upstream)) pause.abort();
          judge(upstream, formatError(error));
        }
      }
      return undefined;
    },
  };
}

async function dial(
  upstream: string,
  net: UpstreamDialer,
  signal: AbortSignal,
): Promise<ByteStream> {
  const { host, port } = readHostPort(upstream, "upstream");
  return await withListeningTimeout(
    DIAL_TIMEOUT_MS,
    signal,
    (signal) => net.dial(host, port, { signal }),
  );
}
