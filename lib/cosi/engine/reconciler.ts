// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs reconcilers: work that edits or deletes resources that it does not own, and so has no output
 * to plan. A reconciler gets the engine's watches, queue, backoff and metrics. Prefer a controller,
 * whose decisions are pure and whose waits users can see.
 *
 * @module
 */

import { codeOf } from "../../base/errors.ts";
import { backoffMs } from "../../base/retry.ts";
import type { Kind, Metadata } from "../resource.ts";
import type { RunShared } from "./controller_run.ts";
import type { Subscription } from "./subscriptions.ts";
import { WorkQueue } from "./work_queue.ts";
import { holdWhileReadOnly } from "./held_items.ts";

/** A kind, and the keys to queue for each of its stored, changed or deleted resources. */
export type Watch = readonly [kind: Kind, keysOf: (metadata: Metadata) => Iterable<string>];

/** The declaration of a reconciler. Its keys and errors are logged, so they contain no secrets. */
export interface Reconciler {
  readonly name: string;
  readonly watches?: readonly Watch[];
  /** Keys to queue at the start, and after an interrupted watch, which may miss deletions. */
  readonly keys?: () => Iterable<string>;
  /** The number of concurrent reconciles; 1 by default. */
  readonly concurrency?: number;
  /** Idempotent. A returned number requeues the key after that many ms. */
  reconcile(
    key: string,
    signal: AbortSignal,
    enqueue: (key: string) => void,
  ): Promise<number | void>;
}

/** A reconciler that runs at the start, and then at an interval. */
export function periodic(
  name: string,
  intervalMs: number,
  run: (signal: AbortSignal) => unknown,
): Reconciler {
  return {
    name,
    keys: () => ["all"],
    reconcile: async (_key, signal) => {
      await run(signal);
      return intervalMs;
    },
  };
}

/** A running reconciler. */
export class ReconcilerRun {
  readonly name: string;
  readonly subscriptions: readonly Subscription[];
  readonly #reconciler: Reconciler;
  readonly #shared: RunShared;
  readonly #queue: WorkQueue;
  readonly #attempts = new Map<string, number>();
  readonly #hold: ReturnType<typeof holdWhileReadOnly>;

  constructor(reconciler: Reconciler, shared: RunShared) {
    const { name, watches = [], keys = () => [], concurrency = 1 } = reconciler;
    const { timers, slicer, onFatal: onFault } = shared;
    this.name = name;
    this.#reconciler = reconciler;
    this.#shared = shared;
    this.#hold = holdWhileReadOnly(shared.state, (key) => this.#queue.add(key));
    this.#queue = new WorkQueue({
      concurrency,
      timers,
      slicer,
      onFault,
      run: (key) => this.#work(key),
    });
    this.add(keys());
    this.subscriptions = watches.map(([{ namespace, type }, keysOf]) => ({
      kind: { namespace, type },
      subscriber: {
        onSnapshot: (resources, isFirst) => {
          if (!isFirst) this.add(keys());
          for (const { metadata } of resources) this.add(keysOf(metadata));
        },
        onEvent: ({ resource }) => this.add(keysOf(resource.metadata)),
      },
    }));
  }

  get isIdle(): boolean {
    return this.#queue.isIdle;
  }

  start(): void {
    this.#queue.start();
  }

  /** Watch events cover every change, so no resync is needed. */
  resync(): Promise<void> {
    return Promise.resolve();
  }

  stop(): Promise<void> {
    return this.#queue.close();
  }

  add(keys: Iterable<string>): void {
    for (const key of keys) this.#queue.add(key);
  }

  async #work(id: string): Promise<number | undefined> {
    const { logger, metrics, signal, backoff, random } = this.#shared;
    metrics.countWakeup(this.name);
    try {
      const delayMs = await this.#reconciler.reconcile(id, signal, (key) => this.#queue.add(key));
      this.#attempts.delete(id);
      return delayMs ?? undefined;
    } catch (error) {
      if (this.#hold(id, error)) return undefined;
      const attempt = (this.#attempts.get(id) ?? 0) + 1;
      this.#attempts.set(id, attempt);
      if (!signal.aborted && codeOf(error) !== "conflict") {
        logger.warn("reconcile failed", { controller: this.name, id, attempt, error });
      }
      return backoffMs(attempt, { ...backoff, random });
    }
  }
}
