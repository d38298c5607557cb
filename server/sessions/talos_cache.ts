// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps a Talos API session with each connected machine and copies its resources into the state.
 *
 * The copies of a disconnected machine stay until its Machine resource is deleted.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { listenedMs, momentOf, wasMostlyStalled } from "../../lib/base/listening.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { codeOf, formatError } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import { backoffMs } from "../../lib/base/retry.ts";
import type { TalosCachePort } from "../../controllers/machines/sessions/session.ts";
import type {
  SessionHealth,
  SessionHealthPort,
} from "../../controllers/machines/sessions/session_status.ts";
import type { Observation } from "../../lib/cosi/observation.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { CachedKind } from "../../talos/reflector.ts";
import type { readTalosVersion } from "../../talos/api.ts";
import type { TalosSessions } from "../../talos/session.ts";
import { canReuseSession, hasSameCredentials, type TalosTarget } from "../../talos/target.ts";
import { createCachedCopies } from "./copies.ts";
import { type CopyRequests, createCopyRequests } from "./requests.ts";
import { type CopiedSession, followSession } from "./session.ts";
import { createSessionStartLimiter, type SessionStartLimiter } from "./starts.ts";

export interface TalosCacheOptions {
  readonly state: StateCore;
  readonly sessions: TalosSessions;
  readonly askVersion: typeof readTalosVersion;
  /** The kinds to copy, with their namespaces on the machine. */
  readonly kinds: readonly CachedKind[];
  readonly clock: Clock;
  readonly log: Logger;
}

/** The cache as the controllers and the server see it. */
export interface TalosCache
  extends TalosCachePort, SessionHealthPort, Pick<CopyRequests, "request"> {
  /** Whether many machines have neither connected nor been given up since the server started. */
  readonly isBusy: () => boolean;
  close(): Promise<void>;
}

interface Following {
  /** Renewed credentials take effect with the next connection. */
  target: TalosTarget;
  /** Holds until the first session of this process has connected. */
  isBootStored: boolean;
  /** That of the last session that connected. */
  copyRequested?: CopiedSession["copyRequested"] | undefined;
  readonly stop: AbortController;
  ended: Promise<void>;
}

/** A session needs five round trips to start. At 100 ms each, this concurrency fills one core. */
const STARTS = { atOnce: 128, timeoutMs: 10_000 };

/** The lists of a physical server take about 200 KB, and several times that while they are decoded. */
const READINGS = { atOnce: 16, timeoutMs: 5_000 };

/** So many unobserved machines may be dead, and must not keep other work waiting. */
const FEW_MACHINES = 15;

const BACKOFF = { initialMs: 1_000, maximumMs: 60_000 };

/**
 * After a start, an attempt proves a machine unreachable only if it began this long after the
 * machine's first attempt, in ms. Behind NAT the tunnel needs a keepalive (25 s) and a rekey (15 s).
 */
const TUNNEL_RETURN_MS = 40_000;

/**
 * Machines close their connections to a server that has stalled for most of this time, in ms. They
 * are then unobserved, as after a start.
 */
const STALL_WINDOW_MS = 90_000;

/** Creates a cache without any sessions. */
export function createTalosCache(options: TalosCacheOptions): TalosCache {
  const following = new Map<string, Following>();
  const ending = new Map<string, Promise<void>>();
  const copies = createCachedCopies(options.state);
  const health = createHealthBoard();
  const firstStarts = createSessionStartLimiter({ ...STARTS, clock: options.clock });
  const laterStarts = createSessionStartLimiter({ ...STARTS, clock: options.clock });
  const readings = createSessionStartLimiter({ ...READINGS, clock: options.clock });
  const isObserved = (id: string): boolean => health.get(id)?.reconnecting === false;
  const requests = createCopyRequests({
    ...options,
    isObserved,
    copyRequested: (id) => following.get(id)?.copyRequested?.(),
  });
  // An observed member is not ready after 20 s without a session, and after a server start the
  // queue of first sessions can take minutes.
  const startsOf = (id: string): SessionStartLimiter => isObserved(id) ? laterStarts : firstStarts;
  const parts = { options, copies, health, startsOf, readings, requests };
  const end = (machineId: string): Promise<void> => {
    const entry = following.get(machineId);
    if (entry === undefined) return ending.get(machineId) ?? Promise.resolve();
    following.delete(machineId);
    entry.stop.abort();
    const ended = entry.ended.finally(() => {
      if (ending.get(machineId) === ended) ending.delete(machineId);
    });
    ending.set(machineId, ended);
    return ended;
  };
  const stopFollowing = async (machineId: string): Promise<void> => {
    const ended = end(machineId);
    options.sessions.close(machineId);
    await ended;
  };
  return {
    follow: (target) => {
      const present = following.get(target.machineId);
      if (present !== undefined && canReuseSession(present.target, target)) {
        const isSettled = hasSameCredentials(present.target, target) ||
          health.get(target.machineId)?.connected;
        present.target = target;
        // A machine that does not answer may need the new credentials.
        if (isSettled) return;
      }
      const before = end(target.machineId);
      const last = health.get(target.machineId);
      const isBootStored = last === undefined && copies.hasBoot(target.machineId, target.boot);
      // A missing entry means the same, and triggers no controller when thousands reconnect after a
      // restart.
      if (last !== undefined) {
        health.put(target.machineId, { ...unknownOf(target), reconnecting: last.reconnecting });
      }
      const stop = new AbortController();
      const entry: Following = { target, isBootStored, stop, ended: Promise.resolve() };
      // Wait for the old session to end, so that it cannot write after the new one has started.
      entry.ended = before.then(() => followMachine(entry, parts));
      following.set(target.machineId, entry);
    },
    pause: (machineId) => {
      const present = following.get(machineId);
      if (present === undefined) return;
      void stopFollowing(machineId);
      health.put(machineId, unknownOf(present.target));
    },
    forget: async (machineId) => {
      await stopFollowing(machineId);
      await copies.removeMachine(machineId);
      health.remove(machineId);
    },
    isBusy: () => !following.keys().filter((id) => !isObserved(id)).drop(FEW_MACHINES).next().done,
    request: requests.request,
    observe: ({ signal }) => health.observe(signal),
    close: async () => {
      requests.close();
      await Promise.all([...following.keys()].map(stopFollowing));
    },
  };
}

interface CacheParts {
  readonly options: TalosCacheOptions;
  readonly copies: ReturnType<typeof createCachedCopies>;
  readonly health: ReturnType<typeof createHealthBoard>;
  readonly startsOf: (machineId: string) => SessionStartLimiter;
  readonly readings: SessionStartLimiter;
  readonly requests: CopyRequests;
}

async function followMachine(
  following: Following,
  { options, copies, health, startsOf, readings, requests }: CacheParts,
): Promise<void> {
  const { clock, log } = options;
  const { stop: { signal } } = following;
  let firstMs: number | undefined;
  for (let attempt = 1; !signal.aborted; attempt++) {
    const starts = startsOf(following.target.machineId);
    const endStart = await starts.begin(signal, { group: following.target.credentials?.ca });
    const { target, isBootStored } = following;
    const { machineId } = target;
    firstMs ??= clock.nowMs();
    const isEarly = Math.abs(listenedMs(momentOf(clock), firstMs)) < TUNNEL_RETURN_MS;
    try {
      signal.throwIfAborted();
      const isRequested = (type: string): boolean => requests.has(type, machineId);
      const parts = { options, copies, isBootStored, isRequested, readings, signal };
      await followSession(target, parts, ({ copyRequested, ...told }) => {
        attempt = 0;
        endStart();
        following.isBootStored = false;
        following.copyRequested = copyRequested;
        health.put(machineId, { ...unknownOf(target), connected: true, ...told });
      });
    } catch (error) {
      if (signal.aborted) return;
      const credentialsRefused = isRefusal(error);
      const lastError = formatError(error);
      const last = health.get(machineId);
      const endedByStall = last?.connected === true &&
        wasMostlyStalled(momentOf(clock), STALL_WINDOW_MS);
      if (endedByStall) firstMs = undefined;
      const isUnobserved = endedByStall || (isEarly && last?.reconnecting !== false);
      const reconnecting = isUnobserved && !credentialsRefused;
      health.put(machineId, { ...unknownOf(target), lastError, credentialsRefused, reconnecting });
      log.debug("machine session ended", { machine: machineId, attempt, error });
    } finally {
      endStart();
    }
    await clock.sleep(backoffMs(Math.max(attempt, 1), BACKOFF), signal);
  }
}

/** The health of a session that has not started yet, or has ended. */
function unknownOf({ boot }: TalosTarget): SessionHealth {
  return {
    boot,
    connected: false,
    isAuthenticated: false,
    lastError: "",
    credentialsRefused: false,
    reconnecting: false,
    architecture: "",
  };
}

/**
 * Whether the machine uses a different PKI: it rejected the server's certificate, or the server
 * rejected the machine's.
 */
export function isRefusal(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  const code = codeOf(error);
  // The channel wraps a refusal as `unavailable`, and errors of the TLS library have only a text.
  return code === "unauthenticated" || code === "permissionDenied" ||
    code === undefined && /certificate|CERT_|self-signed/i.test(error.message) ||
    isRefusal(error.cause);
}

/** Holds the health of all sessions and tells observers of changes. */
function createHealthBoard() {
  const board = new Map<string, SessionHealth>();
  const observers = new Set<(id: string) => void>();
  const changed = (id: string): void => observers.forEach((observer) => observer(id));
  return {
    get: (id: string): SessionHealth | undefined => board.get(id),
    put: (id: string, value: SessionHealth): void => {
      if (isDeepStrictEqual(board.get(id), value)) return;
      board.set(id, value);
      changed(id);
    },
    remove: (id: string): void => {
      if (board.delete(id)) changed(id);
    },
    async *observe(signal: AbortSignal): AsyncGenerator<Observation<SessionHealth>> {
      const pending = new Set(board.keys());
      let wake = Promise.withResolvers<void>();
      const observer = (id: string): void => {
        pending.add(id);
        wake.resolve();
      };
      const onAbort = (): void => wake.resolve();
      observers.add(observer);
      signal.addEventListener("abort", onAbort, { once: true });
      try {
        while (!signal.aborted) {
          for (const id of pending) {
            pending.delete(id);
            const value = board.get(id);
            yield value === undefined ? { kind: "gone", id } : { kind: "observed", id, value };
          }
          if (pending.size > 0 || signal.aborted) continue;
          wake = Promise.withResolvers<void>();
          await wake.promise;
        }
      } finally {
        observers.delete(observer);
        signal.removeEventListener("abort", onAbort);
      }
    },
  };
}
