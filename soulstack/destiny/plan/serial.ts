// SPDX-License-Identifier: AGPL-3.0-or-later

/** Evaluates the `serial` of a task. @module */

import { renderCell } from "../expression/cell.ts";
import { sourceError } from "../finding.ts";
import { showValue } from "../value.ts";
import type { Entry } from "./outline.ts";
import type { Plan } from "./plan.ts";
import { KEEPER } from "./results.ts";

/** Returns how many of `count` hosts run a task at a time. @throws SourceError */
export function serialOf({ task: { serial } }: Entry, plan: Plan, count: number): number {
  if (serial === undefined) return count;
  const value = renderCell(serial, plan.scopeOf(KEEPER));
  const text = typeof value === "object" ? "" : String(value).trim();
  if (/^(?:100|[1-9]\d?) ?%$/.test(text)) return Math.ceil(count * parseInt(text) / 100);
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw sourceError(
    serial.node.place,
    "value_out_of_range",
    `"serial" must be a number from 1, or "1%" to "100%": it is ${showValue(value)}`,
  );
}
