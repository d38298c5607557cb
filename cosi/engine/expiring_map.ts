// SPDX-License-Identifier: AGPL-3.0-or-later

/** A cache with two generations, which is bounded in size and becomes empty when idle. @module */

import type { Timer, TimerQueue } from "../../base/timers.ts";

/** When the older generation is dropped: after this time, or after this many new entries. */
export interface GenerationLimits {
  readonly ms: number;
  readonly entries: number;
}

/** Keeps each entry for one to two generations after it was set. */
export class ExpiringMap<V> {
  readonly #timers: TimerQueue;
  readonly #limits: GenerationLimits;
  #young = new Map<string, V>();
  #old = new Map<string, V>();
  #timer: Timer | undefined;

  constructor(timers: TimerQueue, limits: GenerationLimits) {
    this.#timers = timers;
    this.#limits = limits;
  }

  get(key: string): V | undefined {
    return this.#young.get(key) ?? this.#old.get(key);
  }

  set(key: string, value: V): void {
    if (this.#young.size >= this.#limits.entries) this.#rotate();
    this.#young.set(key, value);
    this.#schedule();
  }

  delete(key: string): void {
    this.#young.delete(key);
    this.#old.delete(key);
  }

  #schedule(): void {
    this.#timer ??= this.#timers.after(this.#limits.ms, () => {
      this.#timer = undefined;
      this.#rotate();
      if (this.#old.size > 0) this.#schedule();
    });
  }

  #rotate(): void {
    this.#old = this.#young;
    this.#young = new Map();
  }
}
