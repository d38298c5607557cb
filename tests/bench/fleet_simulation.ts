// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the state and all controllers with simulated machine connections, in a separate process. Its
 * clock skips idle time.
 *
 * @module
 */

import { LoadLevel } from "../../lib/base/overload.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { silentLogger as log } from "../../lib/base/log.ts";
import { type VirtualClock, virtualClock } from "../../lib/base/testing_clock.ts";
import { startHeapTrimming } from "../../cli/heap_trim.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { extendStore } from "../../lib/cosi/state/store.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { openDecompressor } from "../../server/api/compression/open_decompressor.ts";
import { createCallObserver } from "../../server/api/call_observer.ts";
import { type Config, parseConfig } from "../../server/config/parse_config.ts";
import type { WritePath } from "../../server/start/change_sets.ts";
import type { Context } from "../../server/start/context.ts";
import { startControllers } from "../../server/start/controllers.ts";
import { createRegistry, engineMetrics } from "../../server/start/metrics.ts";
import { openStore } from "../../server/start/store.ts";
import { watchStore } from "../../server/start/store_health.ts";
import { cpuMs, residentKib, sized } from "./figures.ts";
import { simulateKubernetes, simulateMachines } from "./fleet_adapters.ts";
import { multiply } from "./fleet_copies.ts";
import { serveLines } from "./line_process.ts";
import { createGuardedClock } from "../../lib/base/guarded_clock.ts";
import { Announcements } from "../../server/view/announcement_feed.ts";

/** The state of a stopped server, and the number of copies of its machines and clusters. */
export interface SimulationRequest {
  readonly configPath: string;
  readonly stateKey: string;
  readonly times: number;
}

/** The resource usage of a simulation. */
export interface SimulationFigures {
  readonly resources: number;
  /** CPU until every item is reconciled. */
  readonly startMs: number;
  /** The idle CPU usage, as a fraction of one core. */
  readonly share: number;
  readonly residentKib: number;
  readonly mostKib: number;
}

/** The interval of resyncs and etcd member audits, in seconds. */
const ROUND_S = 600;

/** After this many seconds, the delays caused by the start are over, and no resync has begun. */
const SETTLE_S = 60;

/** Freed memory is returned to the OS within this wall-clock time. */
const TRIM_MS = sized(21_000, 0);

async function createContext(config: Config): Promise<Context> {
  const { signal } = new AbortController();
  const registry = createRegistry();
  return {
    config,
    log,
    signal,
    registry,
    clock: createGuardedClock(),
    load: new LoadLevel(),
    announcements: new Announcements(),
    readinessNotes: [],
    expendable: [],
    tlsListeners: [],
    engineMetrics: engineMetrics(registry),
    telemetry: undefined,
    observer: createCallObserver(registry, log, undefined),
    decompressor: await openDecompressor(config, { log, signal, mayDownload: false }),
    fail: reportError,
    cleanup: new AsyncDisposableStack(),
  };
}

async function loadState(context: Context, clock: VirtualClock, times: number) {
  const stored = await openStore(context.config, context);
  const sample = (await Array.fromAsync((await stored.load()).resources)).flat();
  await stored.close();
  const resources = ReadableStream.from(times === 1 ? [sample] : multiply(sample, times));
  const load = () => Promise.resolve({ revision: 0, epochs: [], kinds: [], resources });
  const { store, backend } = watchStore(extendStore(openMemoryStore(), { load }), "memory");
  return { state: await openState({ store, clock }), backend };
}

function assertSettled(state: StateCore): void {
  const { spec } = listResources(state, ControllerWait)
    .find(({ spec }) => spec.state !== "declined") ?? {};
  if (spec) throw new Error(`The fleet has not settled: ${spec.controller}: ${spec.reason}`);
  const unready = listResources(state, ClusterStatus).find(({ spec }) => !spec.ready);
  if (unready) throw new Error(`Cluster "${unready.metadata.id}" is not ready`);
}

async function simulate(request: SimulationRequest): Promise<SimulationFigures> {
  Deno.env.set("BATUTA_STATE_KEY", request.stateKey);
  const context = await createContext(parseConfig(await Deno.readTextFile(request.configPath)));
  const clock = virtualClock(Date.now());
  const { state, backend } = await loadState(context, clock, request.times);
  const adapters = [simulateMachines(state), simulateKubernetes(state, clock)] as const;
  const runtime = startControllers(
    context,
    { state, backend },
    ...adapters,
    { gitSources: { requests: {} } } as WritePath & { apiUrl: string },
    clock,
  );
  const cpuOf = async (seconds: number): Promise<number> => {
    const beforeMs = await cpuMs(Deno.pid);
    for (let second = 0; second < seconds; second++) {
      await clock.pass(1_000);
      // Debounced work waits for the clock, so the clock runs in real time while there is work.
      const untilMs = performance.now() + 1_000;
      while (!runtime.isIdle && performance.now() < untilMs) await systemClock.sleep(20);
    }
    return await cpuMs(Deno.pid) - beforeMs;
  };
  let startMs = await cpuOf(SETTLE_S);
  while (!runtime.isIdle) startMs += await cpuOf(SETTLE_S);
  let restMs = await cpuOf(ROUND_S);
  while (!runtime.isIdle) restMs += await cpuOf(SETTLE_S);
  await systemClock.sleep(TRIM_MS);
  const figures = {
    resources: state.resourceCounts().values().reduce((sum, count) => sum + count),
    startMs,
    share: restMs / 1000 / ROUND_S,
    residentKib: await residentKib(Deno.pid),
    mostKib: await residentKib(Deno.pid, "VmHWM"),
  };
  assertSettled(state);
  return figures;
}

if (import.meta.main) {
  startHeapTrimming();
  await serveLines((request) => simulate(request as SimulationRequest));
  Deno.exit();
}
