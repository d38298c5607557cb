// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The seed and the size of every randomized test. Both are fixed, so that a failure repeats until it
 * is repaired. The tier `full` sets `BATUTA_FULL` for more cases. Only `--search` draws a seed.
 *
 * @module
 */

/** The seed of this run. */
export const SEED: number = readSeed(Deno.env.get("BATUTA_SEED") ?? "1");

/** How many cases a randomized test runs: `usual` in the required tiers, and `full` in a full run. */
export function caseCount(usual: number, full: number): number {
  return Deno.env.has("BATUTA_FULL") ? full : usual;
}

/** Consecutive seeds from {@linkcode SEED} on. `BATUTA_SEEDS` overrides their number. */
export function seeds(count: number, fullCount: number = count): number[] {
  const length = Number(Deno.env.get("BATUTA_SEEDS") ?? caseCount(count, fullCount));
  return Array.from({ length }, (_, index) => SEED + index);
}

function readSeed(text: string): number {
  if (/^\d{1,10}$/.test(text)) return Number(text);
  throw new TypeError(`BATUTA_SEED must be a whole number of at most 10 digits, got "${text}"`);
}
