// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Random and damaged input for the parsers that the network reaches.
 *
 * `BATUTA_FUZZ_INPUTS` sets how many inputs each test gets (20,000); `BATUTA_SEED` replays one run.
 *
 * @module
 */

import assert from "node:assert/strict";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { seededRandom } from "../lib/base/testing_random.ts";

export const INPUTS = Number(Deno.env.get("BATUTA_FUZZ_INPUTS") ?? 20_000);

/** An input that takes this long has hung the parser. */
const HANG_MS = 60_000;
/**
 * Whether this is a dedicated fuzzing run, which also reports how much memory the inputs retain.
 */
const IS_LONG = Deno.env.has("BATUTA_FUZZ_INPUTS");

/** Random whole numbers and bytes. */
export interface Random {
  below(limit: number): number;
  bytes(size: number): Uint8Array;
}

/** Creates a random source from a seed. */
export function randomOf(seed: number): Random {
  const next = seededRandom(seed);
  const below = (limit: number): number => Math.floor(next() * limit);
  const bytes = (size: number): Uint8Array => {
    const result = new Uint8Array(size);
    for (let i = 0; i < size; i++) result[i] = below(256);
    return result;
  };
  return { below, bytes };
}

/** Overwrites one to four random bytes at or after an offset. */
export function mutate(bytes: Uint8Array, from: number, { below }: Random): void {
  for (let i = below(4); i >= 0; i--) {
    if (bytes.length > from) bytes[from + below(bytes.length - from)] = below(256);
  }
}

/** A mutated copy, which may also be truncated, partly duplicated or extended. */
export function damaged(bytes: Uint8Array, random: Random): Uint8Array {
  const copy = Uint8Array.from(bytes);
  mutate(copy, 0, random);
  const at = random.below(copy.length + 1);
  switch (random.below(6)) {
    case 0:
      return copy.subarray(0, at);
    case 1:
      return Uint8Array.from([...copy.subarray(0, at), ...copy]);
    case 2:
      return Uint8Array.from([...copy, ...random.bytes(random.below(40))]);
    default:
      return copy;
  }
}

/**
 * Calls `take` once per input, and asserts that no call hangs. A dedicated run prints the retained
 * memory for `fuzz_bench.ts`.
 */
export async function feed(
  count: number,
  take: (index: number) => void | Promise<void>,
): Promise<void> {
  const warmUp = Math.min(count / 4, 20_000);
  let before = Infinity;
  let slowestMs = 0;
  for (let i = 0; i < count; i++) {
    if (IS_LONG && i >= warmUp && before === Infinity) before = usedBytes();
    const startMs = performance.now();
    const taken = take(i);
    if (taken !== undefined) await taken;
    slowestMs = Math.max(slowestMs, performance.now() - startMs);
  }
  assert.ok(slowestMs < HANG_MS, `One input took ${slowestMs} ms`);
  // deno-lint-ignore batuta/no-console -- it is what the benchmark reads
  if (IS_LONG) console.log(JSON.stringify({ leftBytes: usedBytes() - before }));
}

/** The heap size in bytes after a garbage collection. */
export function usedBytes(): number {
  setFlagsFromString("--expose-gc");
  const collect: () => void = runInNewContext("gc");
  collect();
  return Deno.memoryUsage().heapUsed;
}
