// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A TCP load balancer for each cluster's Kubernetes API: one listening port, with the control
 * planes as upstreams.
 *
 * Connections go round-robin to healthy upstreams. If one refuses, the next is tried; if none is
 * left, the connection is closed. Health comes from a real request, because a hung API server still
 * accepts TCP connections. An unused balancer probes less often while watches of the cluster show
 * its upstreams healthy, because probes are most of the traffic of an idle site.
 *
 * Workers that also know their control planes' own addresses use the same port for all of them. So
 * the balancers share one more port, on which the client's address selects the cluster.
 *
 * @module
 */

import type { Clock } from "../lib/base/clock.ts";
import type { Logger } from "../lib/base/log.ts";
import type { ByteStream, StreamListener } from "../lib/rpc/stream/stream.ts";
import { pipeBoth } from "../lib/rpc/stream/pipe.ts";
import {
  type UpstreamCheck,
  type UpstreamDialer,
  type UpstreamsOptions,
  watchUpstreams,
} from "./upstreams.ts";
import { keepListening, type Listening } from "./listening.ts";
import { trackUsage } from "./usage.ts";

/** The network on which load balancers listen and connect to upstreams. */
export interface BalancerNet extends UpstreamDialer {
  listen(port: number): Promise<StreamListener>;
}

/** The configuration of one load balancer. */
export interface BalancerEntry {
  /** The port to listen on. */
  readonly port: number;
  /** `address:port`, IPv6 addresses in brackets. */
  readonly upstreams: readonly string[];
  /** Whether its clients also use the shared port. */
  readonly isShared?: boolean;
}

/** The health of one load balancer. */
export interface BalancerHealth {
  /** Nothing is listening. */
  readonly stopped: boolean;
  /** At least one upstream is healthy. */
  readonly healthy: boolean;
  /** Why upstreams are unhealthy; empty if all are healthy. */
  readonly reason: string;
  /** Why the shared port is needed and not served. */
  readonly sharedPortError?: string;
}

/** A set of load balancers, identified by ID. */
export interface Balancers {
  /** Creates or updates a load balancer. Idempotent. */
  put(id: string, entry: BalancerEntry): void;
  /** Stops a load balancer and closes all its connections. */
  remove(id: string): void;
  /** An unknown ID is reported as stopped and unhealthy. */
  health(id: string): BalancerHealth;
  /**
   * Calls the listener with the ID of each balancer whose health may have changed, until the signal
   * aborts.
   */
  onChange(listener: (id: string) => void, signal: AbortSignal): void;
  /** Stops the probes, and closes all connections, also later ones. The ports stay open. */
  disconnect(): void;
  close(): void;
}

export interface BalancersOptions {
  readonly net: BalancerNet;
  readonly clock: Clock;
  readonly log: Logger;
  readonly check: UpstreamCheck;
  /** The shared port, and the ID of the balancer for a client's address. */
  readonly shared?: { readonly port: number; idOf(address: string): string | undefined };
  /**
   * Whether watches show this many healthy upstreams, without a change since the last call, and no
   * other client depends on the probes. Without it, probes never rest.
   */
  readonly isSteady?: (id: string, upstreams: number) => boolean;
  /** The probe interval while all upstreams of a balancer are healthy, in ms; 5,000 by default. */
  readonly probeEveryMs?: number;
  /** The probe interval while any upstream is unhealthy, in ms; 1,000 by default. */
  readonly probeDownEveryMs?: number;
}

const PROBE_EVERY_MS = 5_000;
const PROBE_DOWN_EVERY_MS = 1_000;
/**
 * The total rate of probe rounds, for healthy and for unhealthy balancers. In a large fleet a hung
 * upstream is therefore found later; one that refuses connections is still found by the first
 * connection.
 */
const ROUNDS_PER_SECOND = { healthy: 4, unhealthy: 50 };
const STOPPED_HEALTH: BalancerHealth = { stopped: true, healthy: false, reason: "" };

type ProbeHooks = Pick<UpstreamsOptions, "onChange" | "pauseMs">;

interface RunningEntry {
  readonly port: number;
  setUpstreams(upstreams: readonly string[]): void;
  serve(client: ByteStream): void;
  health(): BalancerHealth;
  disconnect(): void;
  close(): void;
}

/** Creates an empty set of balancers. */
export function createBalancers(options: BalancersOptions): Balancers {
  const running = new Map<string, RunningEntry>();
  const { probeEveryMs = PROBE_EVERY_MS, probeDownEveryMs = PROBE_DOWN_EVERY_MS } = options;
  const listeners = new Set<(id: string) => void>();
  const down = new Set<string>();
  const shareOf = (id: string): ProbeHooks => ({
    onChange: () => listeners.forEach((listener) => listener(id)),
    pauseMs: (areAllHealthy) => {
      if (!areAllHealthy) {
        return Math.max(
          probeDownEveryMs,
          (down.add(id).size - 1) * 1000 / ROUNDS_PER_SECOND.unhealthy,
        );
      }
      down.delete(id);
      return Math.max(probeEveryMs, (running.size - 1) * 1000 / ROUNDS_PER_SECOND.healthy);
    },
  });
  const sharing = new Set<string>();
  const stop = new AbortController();
  // Opened only when needed, because another program on the host may want the port.
  let sharedPort: Listening | undefined;
  const share = (id: string): Listening | undefined => {
    const { shared } = options;
    if (shared === undefined) return undefined;
    sharing.add(id);
    return sharedPort ??= keepListening(shared.port, options, {
      id: `shared port ${shared.port}`,
      accept: ({ stream, remoteAddress }) => {
        const owner = shared.idOf(remoteAddress);
        const entry = owner === undefined ? undefined : running.get(owner);
        if (entry === undefined) stream.close();
        else entry.serve(stream);
      },
      onChange: () => sharing.forEach((each) => shareOf(each).onChange()),
      signal: stop.signal,
    });
  };
  const remove = (id: string): void => {
    down.delete(id);
    sharing.delete(id);
    running.get(id)?.close();
    running.delete(id);
  };
  return {
    put: (id, entry) => {
      const present = running.get(id);
      if (present?.port === entry.port) present.setUpstreams(entry.upstreams);
      else {
        remove(id);
        // An older cluster may have got the shared port as its own.
        const listening = entry.port === options.shared?.port ? share(id) : undefined;
        running.set(id, startEntry(id, entry, options, shareOf(id), listening));
      }
      if (entry.isShared) share(id);
    },
    remove,
    health: (id) => {
      const sharedPortError = sharing.has(id) && sharedPort?.error();
      const health = running.get(id)?.health() ?? STOPPED_HEALTH;
      return sharedPortError ? { ...health, sharedPortError } : health;
    },
    onChange: (listener, signal) => {
      listeners.add(listener);
      signal.addEventListener("abort", () => listeners.delete(listener), { once: true });
    },
    disconnect: () => running.forEach((entry) => entry.disconnect()),
    close: () => {
      stop.abort();
      [...running.keys()].forEach(remove);
    },
  };
}

function startEntry(
  id: string,
  entry: BalancerEntry,
  { net, clock, log, check, isSteady }: BalancersOptions,
  share: ProbeHooks,
  listening: Listening | undefined,
): RunningEntry {
  const [stop, stopListening] = [new AbortController(), new AbortController()];
  const { signal } = stop;
  const usage = trackUsage(clock);
  let count = entry.upstreams.length;
  const upstreams = watchUpstreams(entry.upstreams, {
    net,
    clock,
    check: (upstream) => check(id, upstream, { signal }),
    mayRest: () => usage.isUnused() && isSteady?.(id, count) === true,
    ...share,
    signal,
  });
  const serve = (client: ByteStream): void =>
    void usage.during(client, async (tracked) => {
      const server = signal.aborted ? undefined : await upstreams.connect();
      return server === undefined ? client.close() : await pipeBoth(tracked, server, signal);
    });
  const own = listening ?? keepListening(entry.port, { net, clock, log }, {
    id,
    accept: ({ stream }) => serve(stream),
    onChange: share.onChange,
    signal: stopListening.signal,
  });
  return {
    port: entry.port,
    serve,
    setUpstreams: (wanted) => {
      count = wanted.length;
      upstreams.set(wanted);
    },
    health: () => ({
      stopped: !own.isListening(),
      healthy: upstreams.isAnyHealthy(),
      reason: upstreams.reasons().join("; "),
    }),
    disconnect: () => stop.abort(),
    close: () => {
      stop.abort();
      stopListening.abort();
    },
  };
}
