// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sends the event loop's heartbeats, which stop the listening time and find an overload. @module */

import { threadLag } from "../../lib/base/event_loop_lag.ts";
import type { LoadSample } from "../../lib/base/overload.ts";
import { yieldIfBusy } from "../../lib/rpc/stream/fair_scheduling.ts";
import { StorageReason } from "../../resources/reasons/storage.ts";
import { scrapedGauge } from "../metrics/scraped_gauge.ts";
import type { Context } from "./context.ts";
import type { WatchedStore } from "./store_health.ts";

/** An idle server's heartbeats come at whole seconds, and share the wake-ups of its polls. */
const IDLE_BEAT_MS = 1_000;

/** Each heartbeat adds this much listening time, so every timeout ends even under constant lag. */
const BUSY_BEAT_MS = 100;

/** The number of short intervals after a late heartbeat. */
const BEATS_AFTER_LAG = 50;

/** Measures the load until the server stops. */
export function watchLoad(
  context: Context,
  hasBacklog: () => boolean,
  report: WatchedStore["report"],
): void {
  const { load, log, registry, readinessNotes } = context;
  // The server stays ready, because a restart or a failover would add to its work.
  readinessNotes.push(() => overloadWarning(context));
  scrapedGauge(registry, {
    name: "batuta_server_overloaded",
    help: "1 while the server cannot keep up with its work, so that its statuses may be stale",
  }, (add) => add(Number(load.isOverloaded)));
  sendHeartbeats(context, hasBacklog, (sample, durationMs) => {
    const wasOverloaded = load.isOverloaded;
    load.add(sample, durationMs);
    if (load.isOverloaded === wasOverloaded) return;
    report({ overloaded: load.isOverloaded });
    if (wasOverloaded) log.info("the server is no longer overloaded");
    else log.warn("the server is overloaded");
  });
}

/** The warning for clients while the server is overloaded. */
export function overloadWarning({ load }: Pick<Context, "load">): string | undefined {
  return load.isOverloaded ? StorageReason.ServerOverloaded().message : undefined;
}

function sendHeartbeats(
  { signal, cleanup }: Context,
  hasBacklog: () => boolean,
  onSample: (sample: LoadSample, durationMs: number) => void,
): void {
  if (signal.aborted) return;
  let lastMs = performance.now();
  let hadBacklog = false;
  let shortBeats = BEATS_AFTER_LAG;
  const beat = async (): Promise<void> => {
    // New connections wait in this queue, so its delay is lag too.
    await yieldIfBusy();
    if (signal.aborted) return;
    const nowMs = performance.now();
    const isLagging = threadLag.isLagging(nowMs);
    threadLag.beat(nowMs);
    const ofControllers = hadBacklog && hasBacklog() ? "backlog" : "keepingUp";
    onSample(isLagging ? "lagging" : ofControllers, nowMs - lastMs);
    lastMs = nowMs;
    hadBacklog = hasBacklog();
    shortBeats = isLagging ? BEATS_AFTER_LAG : shortBeats - 1;
    timer = schedule();
  };
  const schedule = (): ReturnType<typeof setTimeout> => {
    const isBusy = hadBacklog || shortBeats > 0;
    const pauseMs = isBusy ? BUSY_BEAT_MS : IDLE_BEAT_MS - Date.now() % IDLE_BEAT_MS;
    threadLag.expectBeat(lastMs + pauseMs);
    return setTimeout(beat, pauseMs);
  };
  let timer = schedule();
  signal.addEventListener("abort", () => threadLag.beat(performance.now()), { once: true });
  cleanup.defer(() => clearTimeout(timer));
}
