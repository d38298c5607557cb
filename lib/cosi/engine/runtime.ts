// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts and stops a set of controllers, with their shared watches and periodic resyncs.
 *
 * @module
 */

import { type Clock, forwardOnly, systemClock } from "../../base/clock.ts";
import { type Logger, silentLogger } from "../../base/log.ts";
import type { Controller } from "../controller.ts";
import type { Kind, ResourceType } from "../resource.ts";
import type { State } from "../state/state.ts";
import { type BackoffBounds, ControllerRun, type RunShared } from "./controller_run.ts";
import { requireCompatible } from "./dependencies.ts";
import { destroyer } from "./destroyer.ts";
import { type KindSubscriber, watchKind } from "./kind_watch.ts";
import { type EngineMetrics, noMetrics } from "./metrics.ts";
import { Slicer } from "../../base/slicer.ts";
import { type Reconciler, ReconcilerRun } from "./reconciler.ts";
import { type StartupOptions, whenStartupEnds } from "./startup.ts";
import { StatusPublisher, type StatusTypes } from "./status_publisher.ts";
import type { Subscription } from "./subscriptions.ts";
import { TimerQueue } from "../../base/timers.ts";
import { nextTimerTick } from "../../base/tick.ts";
import { noTracer, type Tracer } from "./tracing.ts";
import { type ItemWait, WaitRegistry } from "./waits.ts";

/** Leaves more than half of the main thread's budget for uninterrupted work (20 ms) to others. */
const SLICE_MS = 8;

export interface RuntimeOptions {
  readonly state: State;
  readonly controllers: readonly Controller[];
  readonly reconcilers?: readonly Reconciler[];
  readonly clock?: Clock;
  /** A number in [0, 1), for jitter. */
  readonly random?: () => number;
  readonly logger?: Logger;
  readonly metrics?: EngineMetrics;
  /** Puts spans around reconciles and calls; none by default. */
  readonly tracer?: Tracer;
  /**
   * Types whose resources are deleted when a user has torn them down and they have no finalizers.
   */
  readonly destroys?: readonly ResourceType[];
  /** The resource types for publishing controllers and their waits. Not published when absent. */
  readonly shows?: StatusTypes;
  /** Postpones the initial resync of all but the eager controllers. By default it starts at once. */
  readonly startup?: StartupOptions | undefined;
  /** The resync interval, in ms; ten minutes by default. Each resync covers up to 500 items. */
  readonly resyncMs?: number;
  /** The range of the backoff delay after a failed attempt; 100 ms to one minute by default. */
  readonly backoff?: BackoffBounds;
  /** How long `stop` waits for calls that ignore their signal, in ms; three seconds by default. */
  readonly stopMs?: number;
  /** How long controllers may run before they yield to the event loop, in milliseconds. */
  readonly sliceMs?: number;
  /**
   * Called after an internal error of the engine. The process must exit, because the engine's state
   * is unknown. By default, the error is thrown as an uncaught exception.
   */
  readonly onFatal?: (error: unknown) => void;
}

/** How far a controller is with one item. */
export interface ItemProgress {
  /** The item is queued or being reconciled, so its output may be outdated. */
  readonly isReconciling: boolean;
  readonly wait: ItemWait | undefined;
}

/** Running controllers. */
export interface Runtime extends AsyncDisposable {
  /** Resolves when all watches are established and all items are queued. */
  readonly ready: Promise<void>;
  /** Resolves when the initial resync has published its waits, or has kept a reader waiting for 20 s. */
  readonly resynced: Promise<void>;
  /** Whether the initial resync has reached every item. Until then, an item without a wait may have one. */
  readonly isResynced: boolean;
  /** The wait reason of every item that has not reached its desired state. */
  readonly waits: WaitRegistry;
  /** Whether no item is queued or being reconciled. Scheduled retries do not count. */
  readonly isIdle: boolean;
  /** Whether reconciles wait for a time slice. */
  readonly isWaitingForCpu: boolean;
  /** The progress of an item of the controller that writes `output`. */
  progressOf(output: ResourceType, id: string): ItemProgress;
  /** Queues every item that is neither running nor stopped, with low priority. */
  resync(): Promise<void>;
  /**
   * Aborts running calls and waits for them; for a few seconds at most if they ignore the signal.
   */
  stop(): Promise<void>;
}

/** A component that the runtime runs: a controller, a reconciler or the status publisher. */
interface Run {
  readonly name: string;
  readonly subscriptions: readonly Subscription[];
  readonly isIdle: boolean;
  start(): void;
  resync(most?: number): Promise<void>;
  stop(): Promise<void>;
}

const STOP_MS = 3_000;
/** A busy server may never be without a backlog. */
const FIRST_RESYNC_MS = 20_000;
const RESYNC_MS = 600_000;
/** Larger controllers are resynced in batches of this size, so that a large state can be idle. */
const RESYNC_ITEMS = 500;
const BACKOFF: BackoffBounds = { initialMs: 100, maximumMs: 60_000 };

/** Starts controllers; throws `invalidArgument` when they cannot run together. */
export function startRuntime(options: RuntimeOptions): Runtime {
  requireCompatible(options.controllers);
  const abort = new AbortController();
  const shared = createShared(options, abort.signal, (key) => publisher?.onWaitChanged(key));
  const publisher = options.shows &&
    new StatusPublisher(options.shows, options.controllers, shared);
  const controllers = options.controllers.map((each) => new ControllerRun(each, shared));
  const runs: Run[] = [...controllers];
  if (publisher !== undefined) runs.push(publisher);
  if (options.destroys !== undefined) {
    runs.push(new ReconcilerRun(destroyer(options.destroys, shared), shared));
  }
  for (const each of options.reconcilers ?? []) runs.push(new ReconcilerRun(each, shared));
  const { ready, watching } = startWatches(runs, shared);
  const postponed = options.startup
    ? postponeResync(controllers, options.startup, ready, shared)
    : ready;
  const resync = async (): Promise<void> => {
    await Promise.all(runs.map((run) => run.resync()));
  };
  for (const run of runs) scheduleResync(run, options.resyncMs ?? RESYNC_MS, shared);
  let stopped: Promise<void> | undefined;
  const stop = async (): Promise<void> => {
    abort.abort();
    const ending = [...runs.map((run) => run.stop()), ...watching];
    await awaitWithTimeout(ending, options.stopMs ?? STOP_MS, shared);
    await shared.timers.close();
  };
  const stopOnce = (): Promise<void> => stopped ??= stop();
  const writers = new Map(
    options.controllers.map(({ output }, at) => [output.type, controllers[at]]),
  );
  return {
    ready,
    resynced: whenResynced(controllers, publisher, postponed, shared),
    get isResynced() {
      return controllers.every((run) => run.isResynced);
    },
    waits: shared.waits,
    get isIdle() {
      return runs.every((run) => run.isIdle);
    },
    get isWaitingForCpu() {
      return shared.slicer.hasWaiters;
    },
    progressOf(output, id) {
      const run = writers.get(output);
      if (run === undefined) throw new TypeError(`No controller writes "${output.type}"`);
      return { isReconciling: run.isReconciling(id), wait: shared.waits.find(run.name, id) };
    },
    resync,
    stop: stopOnce,
    [Symbol.asyncDispose]: stopOnce,
  };
}

function createShared(
  options: RuntimeOptions,
  signal: AbortSignal,
  onWaitChanged: (key: string) => void,
): RunShared {
  const clock = options.clock ?? systemClock;
  return {
    state: options.state,
    clock,
    random: options.random ?? Math.random,
    logger: options.logger ?? silentLogger,
    metrics: options.metrics ?? noMetrics,
    tracer: options.tracer ?? noTracer,
    timers: new TimerQueue(forwardOnly(clock)),
    slicer: new Slicer({ sliceMs: options.sliceMs ?? SLICE_MS, between: nextTimerTick }),
    waits: new WaitRegistry(onWaitChanged),
    backoff: options.backoff ?? BACKOFF,
    signal,
    onFatal: options.onFatal ?? throwUncaught,
  };
}

function postponeResync(
  runs: readonly ControllerRun[],
  { isBusy, maxMs, restored }: StartupOptions,
  ready: Promise<void>,
  { timers }: RunShared,
): Promise<void> {
  let isReady = false;
  void ready.then(() => isReady = true);
  for (const run of runs) run.postponeResync(true, restored);
  const { promise, resolve } = Promise.withResolvers<void>();
  whenStartupEnds(
    { isBusy: () => !isReady || isBusy() || runs.some((run) => run.hasBacklog), maxMs },
    timers,
    () => {
      for (const run of runs) run.postponeResync(false);
      resolve();
    },
  );
  return promise;
}

/** The polls that find no work take longer than the publisher delays a wait. */
function whenResynced(
  runs: readonly ControllerRun[],
  publisher: StatusPublisher | undefined,
  started: Promise<void>,
  { timers, signal }: RunShared,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  signal.addEventListener("abort", () => resolve(), { once: true });
  const isBusy = (): boolean =>
    runs.some((run) => run.hasBacklog || !run.isResynced) || publisher?.isWriting === true;
  const options = { isBusy, maxMs: FIRST_RESYNC_MS };
  void started.then(() => signal.aborted || whenStartupEnds(options, timers, resolve));
  return promise;
}

/** Opens one watch for each kind, and starts each controller when its watches are established. */
function startWatches(
  runs: readonly Run[],
  shared: RunShared,
): { readonly ready: Promise<void>; readonly watching: readonly Promise<void>[] } {
  const kinds = new Map<string, { kind: Kind; parties: RunSubscriber[] }>();
  for (const run of runs) {
    const party: PendingRun = { run, missing: 0 };
    const { subscriptions } = run;
    if (subscriptions.length === 0) run.start();
    for (const { kind, subscriber } of subscriptions) {
      const key = `${kind.namespace}/${kind.type}`;
      const entry = kinds.get(key) ?? { kind, parties: [] };
      kinds.set(key, entry);
      entry.parties.push({ of: party, subscriber });
      party.missing += 1;
    }
  }
  const stands: Promise<void>[] = [];
  const watching = [...kinds.values()].map(({ kind, parties }) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    stands.push(promise);
    const onReady = (): void => {
      for (const { of } of parties) {
        of.missing -= 1;
        if (of.missing === 0) of.run.start();
      }
      resolve();
    };
    const subscribers = parties.map(({ subscriber }) => subscriber);
    return watchKind({ ...shared, kind, subscribers, onReady }).catch(shared.onFatal).finally(
      resolve,
    );
  });
  return { ready: Promise.all(stands).then(() => {}), watching };
}

interface PendingRun {
  readonly run: Run;
  /** The number of watches that are not established yet. */
  missing: number;
}

interface RunSubscriber {
  readonly of: PendingRun;
  readonly subscriber: KindSubscriber;
}

/** Waits for aborted work, with a timeout for calls that ignore their signal. */
async function awaitWithTimeout(
  ending: readonly Promise<void>[],
  ms: number,
  { clock, logger }: RunShared,
): Promise<void> {
  const over = new AbortController();
  const timeout = clock.sleep(ms, over.signal);
  const ended = Promise.all(ending).then(() => over.abort());
  await Promise.race([ended, timeout]);
  if (over.signal.aborted) await timeout;
  else logger.warn("controllers did not stop in time", { durationMs: ms });
}

function scheduleResync(run: Run, ms: number, shared: RunShared): void {
  const { timers, random, logger, signal } = shared;
  // 10% jitter, so that the controllers do not resync at the same moment.
  timers.after(ms * (0.95 + random() / 10), async () => {
    if (signal.aborted) return;
    await run.resync(RESYNC_ITEMS).catch((error) =>
      logger.warn("periodic resync of a controller failed", { error })
    );
    scheduleResync(run, ms, shared);
  });
}

function throwUncaught(error: unknown): void {
  queueMicrotask(() => {
    throw error;
  });
}
