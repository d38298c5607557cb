// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sums the events of many runs, and finds the required ones that no run has drawn. @module */

import type { SimulationResult } from "./simulation.ts";

/** A shorter series may miss a rare event by chance. */
export const SWEEP_RUNS = 200;

/** The events of a series of runs. */
export class Sweep {
  /** A required event is listed even if it has not occurred. */
  readonly totals = new Map<string, number>();
  #runs = 0;

  add({ counts, required = [] }: Pick<SimulationResult, "counts" | "required">): void {
    this.#runs++;
    for (const event of required) this.totals.set(event, this.totals.get(event) ?? 0);
    for (const [event, times] of counts ?? []) {
      this.totals.set(event, (this.totals.get(event) ?? 0) + times);
    }
  }

  /** The required events that a series of this length should have drawn, and has not. */
  get missing(): string[] {
    if (this.#runs < SWEEP_RUNS) return [];
    return [...this.totals].filter(([, times]) => times === 0).map(([event]) => event);
  }
}
