// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Orders the first reconciles of a runtime. At its start every controller reconciles every item,
 * which on a large state delays the few controllers that restore connections and statuses.
 *
 * @module
 */

import type { TimerQueue } from "../../base/timers.ts";
import type { KindSubscriber } from "./kind_watch.ts";

/**
 * What a controller reconciles during the startup phase: all items, only items with a changed
 * input, or nothing. It reconciles all items when the phase ends.
 */
export type StartupScope = "all" | "changes" | "nothing";

export interface StartupOptions {
  scopeOf(controller: string): StartupScope;
  /** Whether work outside the engine continues. The phase lasts until the engine is idle too. */
  isBusy(): boolean;
  /** The longest duration of the phase, in ms. */
  readonly maxMs: number;
}

/** A controller, as the startup phase sees it. */
interface Startable {
  readonly name: string;
  readonly isIdle: boolean;
  start(): void;
}

const POLL_MS = 100;

/** An event that is on its way to a queue is in none, so one idle poll proves nothing. */
const IDLE_POLLS = 3;

/** Holds back work until the startup phase ends. Without options, there is no such phase. */
export class StartupPhase {
  readonly #options: StartupOptions | undefined;
  readonly #running: Startable[] = [];
  /** Absent after the end of the phase. */
  #deferred: (() => void)[] | undefined;

  constructor(options: StartupOptions | undefined) {
    this.#options = options;
    this.#deferred = options && [];
  }

  get isOver(): boolean {
    return this.#deferred === undefined;
  }

  /** Starts a controller whose watches are established, now or at the end of the phase. */
  start(run: Startable): void {
    if (this.#defers(run.name, "nothing", () => run.start())) return;
    this.#running.push(run);
    run.start();
  }

  /** Wraps a controller's subscriber, to defer the items that its first snapshot queues. */
  subscriberOf(controller: string, subscriber: KindSubscriber): KindSubscriber {
    if (this.#options?.scopeOf(controller) !== "changes") return subscriber;
    return {
      onEvent: (event) => subscriber.onEvent(event),
      onSnapshot: (resources, first) => {
        const deliver = (): void => subscriber.onSnapshot(resources, first);
        if (!first || !this.#defers(controller, "changes", deliver)) deliver();
      },
    };
  }

  /** Ends the phase when all work is done, or at its time limit. */
  watch(ready: Promise<void>, timers: TimerQueue, signal: AbortSignal): void {
    const options = this.#options;
    if (options === undefined) return;
    const end = (): void => {
      const deferred = this.#deferred ?? [];
      this.#deferred = undefined;
      if (!signal.aborted) deferred.forEach((run) => run());
    };
    const poll = (idlePolls: number): void => {
      if (this.isOver || signal.aborted) return;
      const isIdle = !options.isBusy() && this.#running.every((run) => run.isIdle);
      if (isIdle && idlePolls + 1 === IDLE_POLLS) return end();
      timers.after(POLL_MS, () => poll(isIdle ? idlePolls + 1 : 0));
    };
    timers.after(options.maxMs, end);
    void ready.then(() => poll(0));
  }

  #defers(controller: string, scope: StartupScope, work: () => void): boolean {
    if (this.#deferred === undefined || this.#options?.scopeOf(controller) !== scope) return false;
    this.#deferred.push(work);
    return true;
  }
}
