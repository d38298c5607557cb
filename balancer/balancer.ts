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
import {
  type UpstreamCheck,
  type UpstreamDialer,
  type UpstreamsOptions,
  watchUpstreams,
} from "./upstreams.ts";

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
  /** Tells whose health may have changed, until the signal aborts. */
  onChange(listener: (id: string) => void, signal: AbortSignal): void;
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
/**
 * Rounds of probes a second, of all entries together: of those that are well, and of the others. In a
 * large fleet an upstream that hangs is found later; one that refuses, by the first connection.
 */
const ROUNDS_PER_SECOND = { well: 4, down: 50 };
const NOTHING: BalancerHealth = { stopped: true, healthy: false, reason: "" };
const LISTEN_BACKOFF = { initialMs: 1_000, maximumMs: 60_000 };

type Share = Pick<UpstreamsOptions, "onChange" | "pauseMs">;

interface RunningEntry {
  readonly port: number;
  setUpstreams(upstreams: readonly string[]): void;
  health(): BalancerHealth;
  close(): void;
}

/** Creates an empty set of balancers. */
export function createBalancers(options: BalancersOptions): Balancers {
  const running = new Map<string, RunningEntry>();
  const { probeEveryMs = PROBE_EVERY_MS, probeDownEveryMs = PROBE_DOWN_EVERY_MS } = options;
  const listeners = new Set<(id: string) => void>();
  const down = new Set<string>();
  const shareOf = (id: string): Share => ({
    onChange: () => listeners.forEach((listener) => listener(id)),
    pauseMs: (isWell) => {
      if (!isWell) {
        return Math.max(probeDownEveryMs, (down.add(id).size - 1) * 1000 / ROUNDS_PER_SECOND.down);
      }
      down.delete(id);
      return Math.max(probeEveryMs, (running.size - 1) * 1000 / ROUNDS_PER_SECOND.well);
    },
  });
  const remove = (id: string): void => {
    down.delete(id);
    running.get(id)?.close();
    running.delete(id);
  };
  return {
    put: (id, entry) => {
      const present = running.get(id);
      if (present?.port === entry.port) return present.setUpstreams(entry.upstreams);
      remove(id);
      running.set(id, startEntry(id, entry, options, shareOf(id)));
    },
    remove,
    health: (id) => running.get(id)?.health() ?? NOTHING,
    onChange: (listener, signal) => {
      listeners.add(listener);
      signal.addEventListener("abort", () => listeners.delete(listener), { once: true });
    },
    close: () => [...running.keys()].forEach(remove),
  };
}

function startEntry(
  id: string,
  entry: BalancerEntry,
  { net, clock, log, check }: BalancersOptions,
  share: Share,
): RunningEntry {
  const stop = new AbortController();
  const { signal } = stop;
  const upstreams = watchUpstreams(entry.upstreams, {
    net,
    clock,
    check: (upstream) => check(id, upstream, { signal }),
    ...share,
    signal,
  });
  let isListening = false;
  const serve = async (listener: StreamListener): Promise<void> => {
    if (signal.aborted) return listener.close();
    const close = (): void => listener.close();
    signal.addEventListener("abort", close, { once: true });
    isListening = true;
    share.onChange();
    try {
      for await (const { stream: client } of listener) {
        void upstreams.connect().then((server) =>
          server === undefined ? client.close() : pipeBoth(client, server, signal)
        );
      }
    } finally {
      signal.removeEventListener("abort", close);
      isListening = false;
      share.onChange();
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
