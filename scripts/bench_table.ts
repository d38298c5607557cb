// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmark figures: parsing, formatting, and the committed results file.
 *
 * @module
 */

import { join } from "node:path";
import { ROOT } from "./tree.ts";

/** One measurement, with that of a peer if one was measured in the same run. */
export interface Figure {
  readonly name: string;
  readonly value: number;
  readonly unit: string;
  readonly peer?: string;
  readonly peerValue?: number;
}

/** A figure with the name of its benchmark. */
export interface PartFigure extends Figure {
  readonly part: string;
}

/** The last complete run of each benchmark, by name. */
export type Results = Readonly<Record<string, Run>>;

interface Run {
  /** The hardware and the runtime. */
  readonly machine: string;
  /** A caveat, written by hand. It applies to this run only. */
  readonly note?: string;
  readonly figures: readonly Figure[];
}

/** The committed results, from which `docs/reference/benchmarks.md` is generated. */
export const RESULTS_FILE = join(ROOT, "tests/bench/results.json");

/** The headings of the cells that {@linkcode cellsOf} returns. */
export const COLUMNS = ["Measurement", "Batuta", "Peer", "Ratio"];

/** Reads a line of a benchmark's output; `undefined` when it is no figure. */
export function parseFigure(line: string): Figure | undefined {
  if (!line.startsWith("{")) return undefined;
  try {
    const { name, value, unit, peer, peerValue } = JSON.parse(line);
    if (typeof name !== "string" || typeof value !== "number" || typeof unit !== "string") {
      return undefined;
    }
    const isCompared = typeof peer === "string" && typeof peerValue === "number";
    return { name, value, unit, ...isCompared && { peer, peerValue } };
  } catch {
    return undefined;
  }
}

/** Writes a value with three significant digits, and thousands with commas. */
export function formatValue(value: number): string {
  const exact = Number(value.toPrecision(3));
  if (Math.abs(exact) >= 100) return exact.toLocaleString("en-US");
  return value.toPrecision(3).replace(/\.?0+$/, "") || "0";
}

function withUnit(value: number, unit: string): string {
  return `${formatValue(value)}${/^[/%×]/.test(unit) ? "" : " "}${unit}`.trimEnd();
}

/** The cells of a figure's table row. */
export function cellsOf({ name, value, unit, peer, peerValue }: Figure): string[] {
  const isCompared = peer !== undefined && peerValue !== undefined;
  return [
    name,
    withUnit(value, unit),
    isCompared ? `${withUnit(peerValue, unit)}, ${peer}` : "",
    isCompared && peerValue !== 0 ? (value / peerValue).toPrecision(2) : "",
  ];
}

/** Reads the committed results. */
export function readResults(): Results {
  return JSON.parse(Deno.readTextFileSync(RESULTS_FILE));
}

/**
 * Replaces the runs of the benchmarks that produced figures, and keeps all other runs. A comparison
 * with the baseline, which is any earlier executable, is not stored.
 */
export function mergeResults(
  results: Results,
  figures: readonly PartFigure[],
  machine: string,
): Results {
  const merged = new Map(Object.entries(results));
  for (const [part, measured] of Map.groupBy(figures, ({ part }) => part)) {
    merged.set(part, {
      machine,
      figures: measured.map(({ part: _part, ...figure }) => {
        const { name, value, unit, peer } = figure;
        return peer === "baseline" ? { name, value, unit } : figure;
      }),
    });
  }
  return Object.fromEntries([...merged].toSorted(([a], [b]) => a < b ? -1 : 1));
}
