// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracks whether writes to the state store succeed, for `/readyz`, a metric and BackendStatus.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { Counter } from "prom-client";
import { codeOf, formatError } from "../../lib/base/errors.ts";
import type { BackendHealth, BackendPort } from "../../controllers/fleet/system/backend_status.ts";
import type { Observation } from "../../lib/cosi/observation.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { extendStore, type Store } from "../../lib/cosi/state/store.ts";
import { scrapedGauge } from "../metrics/scraped_gauge.ts";
import type { Context } from "./context.ts";

/** A commit that takes longer than this counts as failing, in ms. */
const STALLED_MS = 10_000;

/** A store with its health. */
export interface WatchedStore {
  /** False while the last commit has failed or the current commit is stalled. */
  readonly isWritable: () => boolean;
  /** The number of commits that have failed. */
  readonly failedWrites: () => number;
  readonly store: Store;
  readonly backend: BackendPort;
  /** Adds the load, and the health of the disks and the audit log, to `backend`. */
  readonly report: (others: Pick<BackendHealth, "auditError" | "lowDisks" | "overloaded">) => void;
}

/** The state with the health of its store. */
export interface WatchedState {
  readonly state: StateCore;
  readonly backend: BackendPort;
}

/**
 * Shows in `/readyz` and in a metric when the state cannot be written. The server stays ready,
 * because a load balancer would otherwise cut off the tunnel and the proxies, which still work.
 */
export function reportWritability(
  { registry, readinessNotes }: Pick<Context, "registry" | "readinessNotes">,
  { isWritable, failedWrites }: Pick<WatchedStore, "isWritable" | "failedWrites">,
): void {
  // Anybody may call /readyz, so the store's error, which has paths and addresses, stays out.
  readinessNotes.push(() =>
    isWritable() ? undefined : 'the state cannot be written; see "batuta ctl doctor"'
  );
  scrapedGauge(registry, {
    name: "batuta_state_writable",
    help: "1 while the state can be written; 0 after a failed write, or while a write is stalled",
  }, (add) => add(Number(isWritable())));
  new Counter({
    name: "batuta_state_write_failures_total",
    help: "Commits that the state store failed to write",
    registers: [registry],
    collect() {
      this.reset();
      this.inc(failedWrites());
    },
  });
}

/** Wraps a store and records the outcome of each commit. */
export function watchStore(
  store: Store,
  kind: string,
  monotonicMs = (): number => performance.now(),
): WatchedStore {
  let hasFailed = false;
  let failures = 0;
  let pendingSinceMs = Infinity;
  let health: BackendHealth = { kind, error: "" };
  let changed = Promise.withResolvers<void>();
  const report = (change: Partial<BackendHealth>): void => {
    if (isDeepStrictEqual({ ...health, ...change }, health)) return;
    health = { ...health, ...change };
    changed.resolve();
    changed = Promise.withResolvers();
  };
  const note = (error: string): void => void (error === health.error || report({ error }));
  return {
    report,
    isWritable: () => !hasFailed && monotonicMs() - pendingSinceMs < STALLED_MS,
    failedWrites: () => failures,
    store: extendStore(store, {
      async commit(batch) {
        pendingSinceMs = monotonicMs();
        const timer = setTimeout(
          note,
          STALLED_MS,
          `a write is stalled for ${STALLED_MS / 1000} s or more`,
        );
        try {
          await store.commit(batch);
        } catch (error) {
          failures++;
          // An oversized record does not mean that the store is unwritable.
          if (codeOf(error) === "invalidArgument") throw error;
          note(formatError(error));
          hasFailed = true;
          throw error;
        } finally {
          pendingSinceMs = Infinity;
          clearTimeout(timer);
        }
        hasFailed = false;
        note("");
      },
    }),
    backend: {
      async *observe({ signal }) {
        const stopped = new Promise<void>((resolve) =>
          signal.addEventListener("abort", () => resolve(), { once: true })
        );
        while (!signal.aborted) {
          // Take the promise before the value, so that the next iteration sees a change in between.
          const next = changed.promise;
          yield { kind: "observed", id: "backend", value: health } satisfies Observation<
            BackendHealth
          >;
          await Promise.race([next, stopped]);
        }
      },
    },
  };
}
