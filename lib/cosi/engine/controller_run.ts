// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs one controller: its work queue, its triggers, and the retries of failed reconciles.
 *
 * @module
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { backoffMs } from "../../base/retry.ts";
import type { Controller } from "../controller.ts";
import { TransientError } from "../plan.ts";
import { EngineReason } from "../reasons.ts";
import type { State } from "../state/state.ts";
import { refOf } from "../resource.ts";
import type { StateView } from "../typed.ts";
import { createCollectorWork } from "./collect.ts";
import { createTransformWork } from "./derive.ts";
import { classifyFailure, failureReason } from "./failures.ts";
import { type ItemResult, throttleMsOf } from "./item.ts";
import type { EngineMetrics, ReconcileOutcome } from "./metrics.ts";
import { Outputs } from "./outputs.ts";
import type { Slicer } from "../../base/slicer.ts";
import { createReader } from "./state_reader.ts";
import type { StartupOptions } from "./startup.ts";
import { StateWriter } from "./state_writer.ts";
import type { TimerQueue } from "../../base/timers.ts";
import type { Tracer } from "./tracing.ts";
import { type Subscription, subscriptionsOf } from "./subscriptions.ts";
import type { Cause, Requeuer } from "./triggers.ts";
import { fieldsOf, noteCall } from "./wait_reasons.ts";
import type { WaitRegistry } from "./waits.ts";
import type { Work } from "./work.ts";
import { WorkQueue } from "./work_queue.ts";
import { holdWhileReadOnly } from "./held_items.ts";

/** The services and settings that all controllers of a runtime share. */
export interface RunShared {
  readonly state: State;
  readonly clock: Clock;
  readonly random: () => number;
  readonly logger: Logger;
  readonly metrics: EngineMetrics;
  readonly tracer: Tracer;
  readonly timers: TimerQueue;
  readonly slicer: Slicer;
  readonly waits: WaitRegistry;
  readonly backoff: BackoffBounds;
  readonly signal: AbortSignal;
  readonly onFatal: (error: unknown) => void;
}

/** The range of the backoff delay after a failed attempt, in milliseconds. */
export interface BackoffBounds {
  readonly initialMs: number;
  readonly maximumMs: number;
}

/** After a write conflict, the item is retried almost at once. */
const STALE_BACKOFF: BackoffBounds = { initialMs: 4, maximumMs: 1_000 };
/** The number of write conflicts in a row after which they are logged. */
const STALE_ATTEMPTS_LOGGED = 10;
/** After a TransientError, a changed input waits for the backoff at most this long, in ms. */
const MAX_HELD_MS = 5_000;
/** The number of concurrent lookups in the label index. */
const MAPPINGS_AT_ONCE = 2;
const EVERYTHING = "";

/** A running controller. */
export class ControllerRun {
  readonly #controller: Controller;
  readonly #shared: RunShared;
  readonly #work: Work;
  readonly #queue: WorkQueue;
  /** Lookups in the label index, deduplicated like items. */
  readonly #mappings: WorkQueue;
  readonly #attempts = new Map<string, number>();
  readonly #stopped = new Set<string>();
  /** The items that are about to be retried after a write conflict. */
  readonly #conflicted = new Set<string>();
  /** Why each item is queued. The keys of lookups start with a null character. */
  readonly #causes = new Map<string, Cause>();
  /** The items that existed at the start, until their first reconcile has ended. */
  readonly #unreconciled = new Set<string>();
  readonly #hold: ReturnType<typeof holdWhileReadOnly>;
  #restored: readonly Cause[] = [];
  #isStarted = false;
  #lastResynced = "";
  #background: Promise<void> = Promise.resolve();

  constructor(controller: Controller, shared: RunShared) {
    this.#controller = controller;
    this.#shared = shared;
    this.#work = createWork(controller, shared);
    this.#hold = holdWhileReadOnly(shared.state, (id) => this.#add(id, "retry"));
    const { timers, slicer, onFatal } = shared;
    const common = { timers, slicer, onFault: onFatal };
    this.#queue = new WorkQueue({
      ...common,
      concurrency: controller.concurrency,
      debounceMs: controller.shape === "collector" ? undefined : controller.debounceMs,
      run: (id) => this.#reconcile(id),
    });
    this.#mappings = new WorkQueue({
      ...common,
      concurrency: MAPPINGS_AT_ONCE,
      run: (key) => this.#map(key),
    });
  }

  get name(): string {
    return this.#controller.name;
  }

  /** Whether no item is queued or being reconciled. */
  get isIdle(): boolean {
    return this.#queue.isIdle && this.#mappings.isIdle;
  }

  /** Whether the item's output may not reflect its inputs yet. */
  isReconciling(id: string): boolean {
    return !this.#isStarted || this.#queue.has(id) || !this.#mappings.isIdle ||
      this.#conflicted.has(id);
  }

  /** Whether items wait for a worker, not counting a postponed resync. */
  get hasBacklog(): boolean {
    return this.#queue.hasBacklog;
  }

  /** Whether each item that existed at the start has been reconciled, or has begun a call. */
  get isResynced(): boolean {
    const { waits } = this.#shared;
    return this.#isStarted && this.#unreconciled.values().every((id) => waits.find(this.name, id));
  }

  /** Postpones the resync of unchanged items, or resumes it. An eager controller ignores this. */
  postponeResync(isPostponed: boolean, restored: StartupOptions["restored"] = []): void {
    this.#restored = restored;
    const controller = this.#controller;
    if (controller.shape !== "collector" && !controller.isEager) this.#queue.holdLater(isPostponed);
  }

  /** The kinds that this controller watches. */
  get subscriptions(): readonly Subscription[] {
    return subscriptionsOf(this.#controller, (cause) => this.#requeuer(cause));
  }

  /** Starts the queues. The watches must be established first. */
  start(): void {
    this.#isStarted = true;
    this.#queue.start();
    this.#mappings.start();
    const controller = this.#controller;
    const { item, concerned } = this.#requeuer("external");
    if (controller.shape !== "collector") controller.listen?.(concerned, this.#shared.signal);
    this.#background = this.#work.run?.(this.#shared.signal, item) ??
      this.#background;
  }

  /**
   * Queues up to `most` items with low priority. The next call continues after the last of them.
   */
  async resync(most = Infinity): Promise<void> {
    let ids = [...await this.#work.allIds()];
    if (ids.length > most) {
      const first = Math.max(0, ids.sort().findIndex((id) => id > this.#lastResynced));
      ids = [...ids.slice(first), ...ids.slice(0, first)].slice(0, most);
      this.#lastResynced = ids.at(-1) ?? "";
    }
    for (const id of ids) {
      // A running reconcile may yet fail permanently, and must then not be repeated.
      if (!this.#stopped.has(id) && !this.#queue.isActive(id)) this.#add(id, "resync", true);
    }
  }

  /** Waits for the running reconciles; the shared signal must have aborted. */
  async stop(): Promise<void> {
    await Promise.all([this.#queue.close(), this.#mappings.close(), this.#background]);
  }

  #requeuer(cause: Cause): Requeuer {
    const state: State & Partial<StateView> = this.#shared.state;
    const lookUp = (key: string): void => {
      this.#noteCause(`\0${key}`, cause);
      this.#mappings.add(key);
    };
    return {
      item: (id, later) => this.#add(id, cause, later),
      concerned: (id) => {
        if (this.#mayExist(id)) this.#add(id, cause);
      },
      labelled: (label, value) => lookUp(`${label}\0${value}`),
      everything: () => lookUp(EVERYTHING),
      outputOf: (id) => state.peek?.(refOf(this.#controller.output.type, id)),
    };
  }

  #add(id: string, cause: Cause, later = false): void {
    if (this.#restored.includes(cause) && this.#queue.isHeld(id)) return;
    if (!this.#isStarted) this.#unreconciled.add(id);
    this.#noteCause(id, cause);
    this.#queue.add(id, later);
  }

  /** Keeps the first cause. */
  #noteCause(key: string, cause: Cause): void {
    if (!this.#causes.has(key)) this.#causes.set(key, cause);
  }

  #takeCause(key: string): Cause {
    const cause = this.#causes.get(key) ?? "retry";
    this.#causes.delete(key);
    return cause;
  }

  /**
   * Whether the item's primary may exist. Most machines are in no cluster, and their events must
   * not queue an item for each cluster controller.
   */
  #mayExist(id: string): boolean {
    const controller = this.#controller;
    const state: State & Partial<StateView> = this.#shared.state;
    if (controller.shape === "collector" || state.peek === undefined) return true;
    return state.peek(refOf(controller.primary, id)) !== undefined;
  }

  async #map(key: string): Promise<number | undefined> {
    const cause = this.#takeCause(`\0${key}`);
    try {
      const [label = "", value] = key.split("\0");
      const ids = value === undefined
        ? await this.#work.allIds()
        : await this.#work.labelledIds(label, value);
      for (const id of ids) this.#add(id, cause);
      this.#attempts.delete(`\0${key}`);
      return undefined;
    } catch (error) {
      const attempt = this.#countAttempt(`\0${key}`);
      this.#shared.logger.warn("cannot list the resources that a change affects; retrying", {
        controller: this.name,
        attempt,
        error,
      });
      return this.#backoffMs(attempt, this.#shared.backoff);
    }
  }

  async #reconcile(id: string): Promise<number | undefined> {
    const { metrics, signal } = this.#shared;
    this.#conflicted.delete(id);
    const cause = this.#takeCause(id);
    metrics.countWakeup(this.name);
    metrics.countCause(this.name, typeof cause === "string" ? cause : cause.type);
    metrics.observeQueueDepth(this.name, this.#queue.depth);
    const startMs = performance.now();
    const observe = (outcome: ReconcileOutcome): void =>
      metrics.observeReconcile(this.name, outcome, (performance.now() - startMs) / 1000);
    try {
      const attributes = { controller: this.name, type: this.#itemType, id };
      const result = await this.#shared.tracer.span(
        "reconcile",
        attributes,
        () => this.#work.reconcile(id, signal),
      );
      this.#succeeded(id, result);
      this.#queue.throttle(id, throttleMsOf(result));
      observe(result.waiting === undefined ? "done" : "waiting");
      return result.retryAfterMs;
    } catch (error) {
      const isHeld = this.#hold(id, error);
      observe(isHeld ? "waiting" : "failed");
      if (isHeld) return void this.#succeeded(id, { waiting: EngineReason.WaitingForStateStore() });
      return signal.aborted ? undefined : this.#failed(id, error);
    } finally {
      if (!this.#conflicted.has(id)) this.#unreconciled.delete(id);
    }
  }

  #succeeded(id: string, { waiting, declined, blockers = [] }: ItemResult): void {
    const { waits, clock } = this.#shared;
    this.#attempts.delete(id);
    this.#stopped.delete(id);
    const reason = declined === undefined ? waiting : EngineReason.NotApplicable(declined);
    if (reason === undefined) {
      waits.clear(this.name, id);
      return;
    }
    waits.set({
      controller: this.name,
      type: this.#itemType,
      id,
      state: waiting === undefined ? "declined" : "waiting",
      ...fieldsOf(reason),
      blockers,
      attempts: 0,
      sinceMs: reason.sinceMs ?? clock.nowMs(),
    });
  }

  #failed(id: string, error: unknown): number | undefined {
    const { logger, metrics, waits, clock, backoff } = this.#shared;
    const failureClass = classifyFailure(error);
    const attempt = this.#countAttempt(id);
    if (failureClass === "stale" && attempt < STALE_ATTEMPTS_LOGGED) {
      this.#conflicted.add(id);
      return this.#backoffMs(attempt, STALE_BACKOFF);
    }
    const stops = failureClass === "terminal" || failureClass === "broken";
    const fields = { controller: this.name, type: this.#itemType, id, attempt, error };
    if (stops) {
      logger.error("reconcile failed permanently; no retry until an input changes", fields);
    } else logger.warn("reconcile failed", fields);
    if (failureClass === "broken") metrics.countCrash(this.name);
    if (stops) this.#stopped.add(id);
    waits.set({
      controller: this.name,
      type: this.#itemType,
      id,
      state: stops ? "stopped" : "failing",
      ...fieldsOf(failureReason(error, attempt)),
      blockers: [],
      attempts: attempt,
      sinceMs: clock.nowMs(),
    });
    if (stops) return undefined;
    const delayMs = this.#backoffMs(attempt, failureClass === "stale" ? STALE_BACKOFF : backoff);
    if (error instanceof TransientError) this.#queue.throttle(id, Math.min(delayMs, MAX_HELD_MS));
    return delayMs;
  }

  #countAttempt(key: string): number {
    const attempt = (this.#attempts.get(key) ?? 0) + 1;
    this.#attempts.set(key, attempt);
    return attempt;
  }

  #backoffMs(attempt: number, bounds: BackoffBounds): number {
    return backoffMs(attempt, { ...bounds, random: this.#shared.random });
  }

  get #itemType(): string {
    const controller = this.#controller;
    return controller.shape === "collector" ? controller.output.type.type : controller.primary.type;
  }
}

function createWork(controller: Controller, shared: RunShared): Work {
  const { state, metrics, timers, tracer } = shared;
  const { name } = controller;
  const onRead = (): void => metrics.countRead(name);
  const onWrite = (): void => metrics.countWrite(name);
  const types = controller.mapped.map(({ type }) => type);
  if (controller.shape !== "collector") types.push(controller.primary);
  const reader = createReader({ state, controller: name, types, onRead, clock: shared.clock });
  const writer = new StateWriter({ state, name, onWrite });
  const outputs = new Outputs({ state, writer, name, declaration: controller.output, onRead });
  return controller.shape === "collector"
    ? createCollectorWork({
      ...shared,
      controller,
      reader,
      outputs,
      onCrash: () => metrics.countCrash(name),
    })
    : createTransformWork({
      controller,
      state,
      reader,
      writer,
      outputs,
      timers,
      tracer,
      onRead,
      onCall: (...call) => noteCall(controller, shared, ...call),
    });
}
