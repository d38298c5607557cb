// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts the batch settings of a request into the numbers that the planner takes. @module */

import type { RunSpec } from "../../destiny/plan/plan.ts";
import type { Selection } from "../store/runs.ts";

/** Converts a number or a percentage of `total` into a count of at least 1. */
export function countOf(amount: string, total: number): number {
  const number = parseInt(amount);
  return amount.endsWith("%") ? Math.ceil(total * number / 100) : number;
}

/** By default, a run in batches stops at its first failure. */
export function batchesOf(
  { batch, max_failures }: Selection,
  hosts: number,
  defaultLimit = 1,
): RunSpec["batches"] {
  if (batch === undefined || hosts === 0) return undefined;
  const limit = max_failures ? countOf(max_failures, hosts) : defaultLimit;
  return { size: countOf(batch, hosts), maxFailures: limit - 1 };
}
