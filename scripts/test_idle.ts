// SPDX-License-Identifier: AGPL-3.0-or-later

/** Measures whether the cores have time for another test file. @module */

import { cpus } from "node:os";
import { systemClock } from "../lib/base/clock.ts";

/** Long enough for a file that has just started to show its load. */
const SAMPLE_MS = 3_000;

/** The cores have time if they were idle for this share of a sample. */
const IDLE_SHARE = 0.2;

function readTimes(): { readonly idle: number; readonly total: number } {
  const cores = cpus().map(({ times }) => times);
  const sum = (values: readonly number[]): number => values.reduce((sum, each) => sum + each, 0);
  return { idle: sum(cores.map(({ idle }) => idle)), total: sum(cores.flatMap(Object.values)) };
}

/** Takes a sample, and returns whether the cores had time. */
export async function sampleIdle(): Promise<boolean> {
  const before = readTimes();
  await systemClock.sleep(SAMPLE_MS);
  const after = readTimes();
  return after.idle - before.idle > IDLE_SHARE * (after.total - before.total);
}
