// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates keys ahead of time, so that a new cluster does not wait seconds for its RSA key. Spare
 * keys exist only in memory, and each is handed out once: a stored key could reach two clusters
 * through a restored backup.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";

/** Enough for a handful of clusters that are created at once. */
const MAX_SPARE_KEYS = 5;

/** The period over which the process's load is measured before each key, in ms. */
const PAUSE_MS = 1_000;

/** A process that uses more than this share of a core has more urgent work. */
const BUSY_SHARE = 0.5;

export interface SpareKeysOptions<Key> {
  readonly generate: () => Promise<Key>;
  /** How many keys could be needed at once. */
  readonly demand: () => number;
  /** The CPU time that the process has used so far, in ms. */
  readonly cpuMs: () => number;
  readonly clock: Pick<Clock, "sleep">;
  readonly signal: AbortSignal;
}

/**
 * Returns a function that takes a spare key, or generates a key if there is no spare one. Spare keys
 * are generated one at a time, and only while the process is not busy.
 */
export function keepSpareKeys<Key>(
  { generate, demand, cpuMs, clock, signal }: SpareKeysOptions<Key>,
): () => Promise<Key> {
  const spare: Promise<Key>[] = [];
  let isFilling = false;
  const fill = async (): Promise<void> => {
    if (isFilling) return;
    isFilling = true;
    while (spare.length < MAX_SPARE_KEYS) {
      const beforeMs = cpuMs();
      await clock.sleep(PAUSE_MS, signal);
      if (signal.aborted) return;
      if (cpuMs() - beforeMs > BUSY_SHARE * PAUSE_MS || spare.length >= demand()) continue;
      const key = generate();
      spare.push(key);
      // A failure is reported to the caller that takes this key.
      await key.catch(() => {});
    }
    isFilling = false;
  };
  void fill();
  return () => {
    const key = spare.shift() ?? generate();
    void fill();
    return key;
  };
}
