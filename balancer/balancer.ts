// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A TCP balancer for the Kubernetes API of each cluster: one port, the control planes behind it.
 *
 * It knows no cluster, only entries by ID. A connection goes to the next upstream in turn that
 * serves, and on to the one after it when that refuses; with none left it is closed. Whether an
 * upstream serves is asked of it: one that only accepts connections may hang.
 *
 * @module
 */

import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { backoffMs } from "../base/retry.ts";
import type { StreamListener } from "../rpc/stream/stream.ts";
import { pipeBoth } from "../rpc/stream/pipe.ts";
import { type UpstreamCheck, type UpstreamDialer, watchUpstreams } from "./upstreams.ts";

/** Where connections come from and go to. */
export interface BalancerNet extends UpstreamDialer {
  listen(port: number): Promise<StreamListener>;
}

/** What one entry does. */
export interface BalancerEntry {
  /** The port to listen on. */
  readonly port: number;
  /** `address:port`, IPv6 addresses in brackets. */
  readonly upstreams: readonly string[];
}

/** How an entry fares. */
export interface BalancerHealth {
  /** Nothing is listening. */
  readonly stopped: boolean;
  /** At least one upstream serves. */
  readonly healthy: boolean;
  /** Why upstreams do not serve; empty when all do. */
  readonly reason: string;
}

/** The balancers by ID. */
export interface Balancers {
  /** Opens or changes an entry; the same call again changes nothing. */
  put(id: string, entry: BalancerEntry): void;
  /** Ends an entry with all its connections. */
  remove(id: string): void;
  /** A stopped, unhealthy one for an ID that is not there. */
  health(id: string): BalancerHealth;
  close(): void;
}

/** Options of {@linkcode createBalancers}. */
export interface BalancersOptions {
  readonly net: BalancerNet;
  readonly clock: Clock;
  readonly log: Logger;
  readonly check: UpstreamCheck;
  /** Between two probes while all upstreams of an entry are healthy, in ms; 5,000 when absent. */
  readonly probeEveryMs?: number;
  /** Between two probes while one is not, in ms; 1,000 when absent. */
  readonly probeDownEveryMs?: number;
}

const PROBE_EVERY_MS = 5_000;
const PROBE_DOWN_EVERY_MS = 1_000;
const NOTHING: BalancerHealth = { stopped: true, healthy: false, reason: "" };
const LISTEN_BACKOFF = { initialMs: 1_000, maximumMs: 60_000 };

interface RunningEntry {
  readonly port: number;
  setUpstreams(upstreams: readonly string[]): void;
  health(): BalancerHealth;
  close(): void;
}

/** Creates an empty set of balancers. */
export function createBalancers(options: BalancersOptions): Balancers {
  const running = new Map<string, RunningEntry>();
  const remove = (id: string): void => {
    running.get(id)?.close();
    running.delete(id);
  };
  return {
    put: (id, entry) => {
      const present = running.get(id);
      if (present?.port === entry.port) return present.setUpstreams(entry.upstreams);
      remove(id);
      running.set(id, startEntry(id, entry, options));
    },
    remove,
    health: (id) => running.get(id)?.health() ?? NOTHING,
    close: () => [...running.keys()].forEach(remove),
  };
}

function startEntry(
  id: string,
  entry: BalancerEntry,
  {
    net,
    clock,
    log,
    check,
    probeEveryMs = PROBE_EVERY_MS,
    probeDownEveryMs = PROBE_DOWN_EVERY_MS,
  }: BalancersOptions,
): RunningEntry {
  const stop = new AbortController();
  const { signal } = stop;
  const upstreams = watchUpstreams(entry.upstreams, {
    net,
    clock,
    check: (upstream) => check(id, upstream, { signal }),
    probeEveryMs,
    probeDownEveryMs,
    signal,
  });
  let isListening = false;
  const serve = async (listener: StreamListener): Promise<void> => {
    if (signal.aborted) return listener.close();
    const close = (): void => listener.close();
    signal.addEventListener("abort", close, { once: true });
    isListening = true;
    try {
      for await (const { stream: client } of listener) {
        void upstreams.connect().then((server) =>
          server === undefined ? client.close() : pipeBoth(client, server, signal)
        );
      }
    } finally {
      signal.removeEventListener("abort", close);
      isListening = false;
    }
  };
  const serveUntilStopped = async (): Promise<void> => {
    for (let attempt = 1; !signal.aborted; attempt++) {
      try {
        await serve(await net.listen(entry.port));
        attempt = 0;
      } catch (error) {
        log.warn("balancer cannot listen", { id, attempt, error });
      }
      await clock.sleep(backoffMs(Math.max(attempt, 1), LISTEN_BACKOFF), signal);
    }
  };
  void serveUntilStopped();
  return {
    port: entry.port,
    setUpstreams: (wanted) => upstreams.set(wanted),
    health: () => ({
      stopped: !isListening,
      healthy: upstreams.isAnyHealthy(),
      reason: upstreams.reasons().join("; "),
    }),
    close: () => stop.abort(),
  };
}
