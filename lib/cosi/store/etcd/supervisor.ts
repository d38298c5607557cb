// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Restarts the local etcd child process when it exits, and gives up after repeated failures.
 *
 * Writes wait during a restart, as with any unavailable etcd (`store.ts`). No data is lost, and the
 * server does not have to restart.
 *
 * @module
 */

import { type Clock, systemClock } from "../../../base/clock.ts";
import { CodedError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/log.ts";
import { backoffMs } from "../../../base/retry.ts";
import { type EtcdChild, type EtcdChildOptions, startEtcd } from "./child.ts";

export interface SupervisorOptions
  extends Pick<EtcdChildOptions, "binary" | "dataDirectory" | "signal"> {
  readonly log: Logger;
  /** Called once when the supervisor gives up. */
  readonly onFailure: (error: unknown) => void;
  readonly clock?: Clock | undefined;
}

/** An etcd process that is restarted when it exits. */
export interface SupervisedEtcd {
  /** The client URL, which stays the same across restarts. */
  readonly endpoint: string;
  /** Stops etcd without restarting it. */
  close(): Promise<void>;
}

/** The maximum number of consecutive restarts. Their delays total at most 7.5 s. */
const STARTS = 5;

/** After etcd has run for this many ms, the restart counter is reset. */
const STEADY_MS = 60_000;

const BACKOFF = { initialMs: 500, maximumMs: 8_000 };

/**
 * The lease TTL for a child etcd. It must outlast all consecutive restarts. A long TTL is harmless,
 * because no standby waits for it.
 */
export const CHILD_LEASE_SECONDS = 60;

/** The delay before the given consecutive restart, counted from 1. `undefined` means give up. */
export function startDelayMs(attempt: number, random?: () => number): number | undefined {
  if (attempt > STARTS) return undefined;
  if (attempt === 1) return 0;
  return backoffMs(attempt - 1, { ...BACKOFF, ...(random === undefined ? {} : { random }) });
}

/** The log level for a line of etcd's output. Lines that are not JSON logs are warnings. */
export function levelOfLine(line: string): "debug" | "warn" | "error" {
  const level = /^\{"level":"(\w+)"/.exec(line)?.[1];
  if (level === undefined || level === "warn") return "warn";
  return level === "info" || level === "debug" ? "debug" : "error";
}

/** Starts etcd and keeps it running. Throws what {@linkcode startEtcd} throws. */
export async function superviseEtcd(options: SupervisorOptions): Promise<SupervisedEtcd> {
  const { log } = options;
  const onLine = (line: string): void => log[levelOfLine(line)]("etcd output", { reason: line });
  const first = await startEtcd({ ...options, onLine });
  log.info("etcd started", { address: first.endpoint });
  const stop = new AbortController();
  const again = { ...options, onLine, port: first.port, signal: stop.signal };
  const keeping = keepRunning(first, again).catch((error) => {
    if (!stop.signal.aborted) options.onFailure(error);
  });
  return {
    endpoint: first.endpoint,
    async close() {
      stop.abort();
      await keeping;
    },
  };
}

/** Keeps etcd running until the signal aborts, then stops it. Throws if the restarts fail. */
async function keepRunning(
  first: EtcdChild,
  options: SupervisorOptions & EtcdChildOptions & { readonly signal: AbortSignal },
): Promise<void> {
  const { log, signal, clock = systemClock } = options;
  const stopped = new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve()));
  let attempt = 0;
  for (let child = first;;) {
    const startedAtMs = clock.nowMs();
    const printed = await Promise.race([child.ended, stopped]);
    if (printed === undefined || signal.aborted) return await child.close();
    log.error("etcd exited", { reason: printed });
    if (clock.nowMs() - startedAtMs >= STEADY_MS) attempt = 0;
    let next: EtcdChild | undefined;
    while (next === undefined) {
      const delayMs = startDelayMs(++attempt);
      if (delayMs === undefined) throw gaveUp(printed);
      await clock.sleep(delayMs, signal);
      if (signal.aborted) return;
      next = await startAgain(options, attempt);
    }
    child = next;
  }
}

async function startAgain(
  options: SupervisorOptions & EtcdChildOptions,
  attempt: number,
): Promise<EtcdChild | undefined> {
  try {
    const child = await startEtcd(options);
    options.log.info("etcd restarted", { address: child.endpoint, attempt });
    return child;
  } catch (error) {
    if (!options.signal?.aborted) {
      options.log.error("etcd failed to start for the server's state store", { attempt, error });
    }
    return undefined;
  }
}

function gaveUp(printed: string): CodedError {
  return new CodedError(
    "unavailable",
    `Cannot keep etcd running: ${STARTS} restarts in a row failed for the etcd of the server's state store; last output: ${printed}`,
  );
}
