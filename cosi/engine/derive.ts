// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a transform or an effect: a controller with one item for each primary resource. @module */

import { isDeepStrictEqual } from "node:util";
import type { Awaitable } from "../../base/awaitable.ts";
import { refOf } from "../resource.ts";
import { findRaw, selectionOf } from "../typed.ts";
import { ExpiringMap, type GenerationLimits } from "./expiring_map.ts";
import { BrokenInvariant } from "./failures.ts";
import { type ItemOptions, type ItemResult, type Outcome, Run } from "./item.ts";
import { isCurrent, ReadRecorder } from "./read_set.ts";
import { itemOf } from "./triggers.ts";
import { idsOf, type Work } from "./work.ts";

/** Creates the reconcile logic of a transform or an effect. */
export function createTransformWork(options: ItemOptions): Work {
  const item = new Item(options);
  const { state, controller: { name, primary, output } } = options;
  return {
    reconcile: (id, signal, isResync) => item.reconcile(id, signal, isResync),
    isUnchanged: (id, signal) => item.isUnchanged(id, signal),
    allIds: async () => {
      const ids = new Set(idsOf(await state.list(primary)));
      // The primary of an output may have been deleted while the server was down.
      for (const stored of await state.list(output.type)) {
        const id = itemOf(output.primaryLabel, name, stored);
        if (id !== undefined) ids.add(id);
      }
      return ids;
    },
    labelledIds: async (label, value) =>
      idsOf(await state.list(primary, selectionOf({ [label]: value }))),
  };
}

/** Changes come in bursts, so only recent outcomes are worth their memory. */
const OUTCOMES_KEPT: GenerationLimits = { ms: 60_000, entries: 1_024 };

/** Reconciles the items of one controller, and knows which reconciles can be skipped. */
class Item {
  readonly #options: ItemOptions;
  readonly #outcomes: ExpiringMap<Outcome>;

  constructor(options: ItemOptions) {
    this.#options = options;
    this.#outcomes = new ExpiringMap(options.timers, OUTCOMES_KEPT);
  }

  /** Moves one item toward its desired state. */
  async reconcile(id: string, signal: AbortSignal, isResync: boolean): Promise<ItemResult> {
    const isTracked = this.#options.controller.skipsUnchanged && !isResync;
    this.#outcomes.delete(id);
    const run = new Run(this.#options, id, signal, isTracked ? new ReadRecorder() : undefined);
    const result = await run.reconcile().finally(() => run.close());
    // A plan that asks for a retry depends on the time or on an external system.
    const outcome = result.retryAfterMs === undefined ? run.outcome() : undefined;
    if (outcome !== undefined) this.#outcomes.set(id, outcome);
    return result;
  }

  /** Whether a reconcile would repeat the last one, and so change nothing. */
  isUnchanged(id: string, signal: AbortSignal): Awaitable<boolean> {
    const outcome = this.#outcomes.get(id);
    // After an error the reconcile runs, and reports the error if it persists.
    return outcome !== undefined && this.#check(id, outcome, signal).catch(() => false);
  }

  async #check(id: string, outcome: Outcome, signal: AbortSignal): Promise<boolean> {
    const { controller: { name, primary }, state, outputs, onWrongSkip } = this.#options;
    if (outcome.isReleased && await findRaw(state, refOf(primary, id)) === undefined) {
      this.#outcomes.delete(id);
      return (await outputs.of(id)).size === 0;
    }
    if (!await isCurrent(outcome.reads, state)) return false;
    for (const ref of outcome.held) {
      const raw = await findRaw(state, ref);
      if (!raw?.metadata.finalizers.includes(name)) return false;
    }
    if (outcome.outputs !== undefined) {
      const stored = await outputs.of(id);
      if (stored.size !== outcome.outputs) return false;
      if (stored.values().some(({ metadata }) => metadata.phase !== "running")) return false;
    }
    if (outcome.plan === undefined) return true;
    const run = new Run(this.#options, id, signal);
    const plan = await run.dryRun().finally(() => run.close());
    if (isDeepStrictEqual(plan, outcome.plan)) return true;
    if (await isCurrent(outcome.reads, state)) {
      const message = `Controller "${name}" has a new plan for "${id}" without a changed input: ` +
        "return retryAfterMs, or set skipsUnchanged to false";
      onWrongSkip?.(new BrokenInvariant(message));
    }
    return false;
  }
}
