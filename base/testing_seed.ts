// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The seed of every randomized test. It is fixed, so that a failure repeats until it is repaired.
 * `BATUTA_SEED` sets another; `.ci/run --full` draws a fresh one.
 *
 * @module
 */

/** The seed of this run. */
export const SEED: number = readSeed(Deno.env.get("BATUTA_SEED"));

/** Consecutive seeds from {@linkcode SEED} on. `BATUTA_SEEDS` overrides their number. */
export function seeds(count: number): number[] {
  const length = Number(Deno.env.get("BATUTA_SEEDS") ?? count);
  return Array.from({ length }, (_, index) => SEED + index);
}

function readSeed(text: string | undefined): number {
  if (text === undefined) return 1;
  if (/^\d{1,10}$/.test(text)) return Number(text);
  throw new TypeError(`BATUTA_SEED must be a whole number of at most 10 digits, got "${text}"`);
}
