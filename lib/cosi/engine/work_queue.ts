// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A work queue that deduplicates keys and never processes the same key twice at the same time.
 *
 * @module
 */

import type { Slicer } from "../../base/slicer.ts";
import type { Timer, TimerQueue } from "../../base/timers.ts";

/** The options of a {@linkcode WorkQueue}. */
export interface WorkQueueOptions {
  readonly concurrency: number;
  /** The debounce period. During a burst, new keys are queued only at the end of the period. */
  readonly debounceMs?: number | undefined;
  readonly timers: TimerQueue;
  readonly slicer: Slicer;
  /** Processes a key. Must not throw. A returned number requeues the key after that many ms. */
  readonly run: (key: string) => Promise<number | undefined>;
  /** Called if `run` throws. */
  readonly onFault: (error: unknown) => void;
}

/** This many keys within one debounce period are a burst. */
const BURST_KEYS = 32;

/** The queue starts paused, so that its watches can be established first. */
export class WorkQueue {
  readonly #options: WorkQueueOptions;
  readonly #pending = new KeyQueue();
  readonly #pendingLater = new KeyQueue();
  readonly #active = new Set<string>();
  /** Keys that were added again while they were being processed. */
  readonly #dirty = new Set<string>();
  readonly #delayed = new Map<string, Timer>();
  /** The delayed keys whose delay is 0: their work is not finished. */
  readonly #continued = new Set<string>();
  /** The keys of the current debounce period, and the keys that wait for its end. */
  #recent: Set<string> | undefined;
  readonly #gathered = new Set<string>();
  #isBurst = false;
  /** The keys that are throttled, and those of them that were added meanwhile. */
  readonly #throttled = new Map<string, Timer>();
  readonly #postponed = new Set<string>();
  #state: "paused" | "running" | "closed" = "paused";
  #isLaterHeld = false;
  #isPumpPlanned = false;
  #idle: (() => void) | undefined;

  constructor(options: WorkQueueOptions) {
    this.#options = options;
  }

  /** The number of keys that wait to be processed. */
  get depth(): number {
    return this.#pending.size + this.#pendingLater.size + this.#dirty.size + this.#gathered.size +
      this.#postponed.size;
  }

  /** Whether no key is queued or being processed. Delayed keys do not count. */
  get isIdle(): boolean {
    return this.depth === 0 && this.#active.size === 0;
  }

  /** Whether keys wait that are not held back. */
  get hasBacklog(): boolean {
    return this.#pending.size > 0 || this.#pendingLater.size > 0 && !this.#isLaterHeld;
  }

  /** Holds back the keys with low priority, or releases them. */
  holdLater(isHeld: boolean): void {
    this.#isLaterHeld = isHeld;
    this.#planPump();
  }

  /** Whether the key has low priority and is held back. */
  isHeld(key: string): boolean {
    return this.#isLaterHeld && this.#pendingLater.has(key);
  }

  /** Whether the key is being processed. */
  isActive(key: string): boolean {
    return this.#active.has(key);
  }

  /** Whether the key is queued or being processed. A key with a delay above 0 does not count. */
  has(key: string): boolean {
    return this.#active.has(key) || this.#pending.has(key) || this.#pendingLater.has(key) ||
      this.#gathered.has(key) || this.#postponed.has(key) || this.#continued.has(key);
  }

  /** Adds a key and cancels its delay, if any. `later` gives the key low priority. */
  add(key: string, later = false): void {
    if (this.#state === "closed") return;
    if (later || !this.#gathers(key)) this.#enqueue(key, later);
  }

  /** Postpones additions of a key for this time. A delay that `run` returns still ends on time. */
  throttle(key: string, ms: number): void {
    if (ms === 0 || this.#state === "closed") return;
    this.#throttled.get(key)?.clear();
    this.#throttled.set(key, this.#options.timers.after(ms, () => this.#unthrottle(key)));
  }

  #unthrottle(key: string): void {
    this.#throttled.get(key)?.clear();
    this.#throttled.delete(key);
    if (this.#postponed.delete(key)) this.#enqueue(key, false);
  }

  #gathers(key: string): boolean {
    const { debounceMs } = this.#options;
    if (debounceMs === undefined) return false;
    const recent = (this.#recent ?? this.#beginPeriod(debounceMs)).add(key);
    this.#isBurst ||= recent.size >= BURST_KEYS;
    if (this.#isBurst) this.#gathered.add(key);
    return this.#isBurst;
  }

  #beginPeriod(ms: number): Set<string> {
    const recent = this.#recent = new Set<string>();
    this.#options.timers.after(ms, () => {
      for (const key of this.#gathered) this.#enqueue(key, false);
      this.#gathered.clear();
      this.#recent = undefined;
      this.#isBurst = recent.size >= BURST_KEYS;
      if (this.#isBurst) this.#beginPeriod(ms);
    });
    return recent;
  }

  #enqueue(key: string, later: boolean): void {
    if (this.#throttled.has(key)) return void this.#postponed.add(key);
    this.#undelay(key);
    if (this.#active.has(key)) {
      this.#dirty.add(key);
      return;
    }
    if (this.#pending.has(key)) return;
    if (later) {
      this.#pendingLater.add(key);
    } else {
      this.#pendingLater.delete(key);
      this.#pending.add(key);
    }
    this.#planPump();
  }

  /** Starts processing keys. */
  start(): void {
    if (this.#state !== "paused") return;
    this.#state = "running";
    this.#pump();
  }

  /** Drops the queued keys, ignores new ones, and waits for the keys that are being processed. */
  async close(): Promise<void> {
    this.#state = "closed";
    this.#pending.clear();
    this.#pendingLater.clear();
    this.#dirty.clear();
    this.#gathered.clear();
    this.#postponed.clear();
    this.#continued.clear();
    for (const timers of [this.#delayed, this.#throttled]) {
      for (const timer of timers.values()) timer.clear();
      timers.clear();
    }
    if (this.#active.size > 0) await new Promise<void>((resolve) => void (this.#idle = resolve));
  }

  /** Starts processing in a later microtask, so that simultaneous events are deduplicated. */
  #planPump(): void {
    if (this.#isPumpPlanned || this.#state !== "running") return;
    this.#isPumpPlanned = true;
    queueMicrotask(() => {
      this.#isPumpPlanned = false;
      this.#pump();
    });
  }

  #pump(): void {
    while (this.#state === "running" && this.#active.size < this.#options.concurrency) {
      const key = this.#pending.take() ??
        (this.#isLaterHeld ? undefined : this.#pendingLater.take());
      if (key === undefined) return;
      this.#active.add(key);
      void this.#work(key);
    }
  }

  async #work(key: string): Promise<void> {
    let delayMs: number | undefined;
    try {
      const pause = this.#options.slicer.pause();
      if (pause !== undefined) await pause;
      // The run has not read anything yet, so it covers the changes made during the pause.
      this.#dirty.delete(key);
      delayMs = await this.#options.run(key);
    } catch (error) {
      this.#options.onFault(error);
    }
    this.#active.delete(key);
    if (this.#state === "closed") {
      if (this.#active.size === 0) this.#idle?.();
      return;
    }
    const isDirty = this.#dirty.delete(key);
    if (delayMs !== undefined && (!isDirty || this.#throttled.has(key))) this.#delay(key, delayMs);
    if (isDirty) this.add(key);
    this.#pump();
  }

  #delay(key: string, ms: number): void {
    this.#undelay(key);
    const timer = this.#options.timers.after(ms, () => {
      this.#delayed.delete(key);
      this.#continued.delete(key);
      this.#unthrottle(key);
      this.add(key);
    });
    this.#delayed.set(key, timer);
    if (ms === 0) this.#continued.add(key);
  }

  #undelay(key: string): void {
    const timer = this.#delayed.get(key);
    if (timer === undefined) return;
    timer.clear();
    this.#delayed.delete(key);
    this.#continued.delete(key);
  }
}

/**
 * A FIFO queue of unique keys.
 *
 * A `Set` also keeps insertion order, but finding its first member scans all previously deleted
 * entries.
 */
class KeyQueue {
  #keys: string[] = [];
  #head = 0;
  readonly #members = new Set<string>();

  get size(): number {
    return this.#members.size;
  }

  has(key: string): boolean {
    return this.#members.has(key);
  }

  /** Appends a key, unless it is already queued. */
  add(key: string): void {
    if (this.#members.has(key)) return;
    this.#members.add(key);
    this.#keys.push(key);
  }

  /** Removes a key. Its array entry stays and is skipped by `take`. */
  delete(key: string): void {
    this.#members.delete(key);
  }

  /** Removes and returns the first key. */
  take(): string | undefined {
    for (;;) {
      const key = this.#keys[this.#head];
      if (key === undefined) return undefined;
      this.#head += 1;
      if (this.#head * 2 > this.#keys.length) {
        this.#keys = this.#keys.slice(this.#head);
        this.#head = 0;
      }
      if (this.#members.delete(key)) return key;
    }
  }

  clear(): void {
    this.#keys = [];
    this.#head = 0;
    this.#members.clear();
  }
}
