// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the table of all benchmark results from the file that `deno task bench` writes. @module */

import { cellsOf, COLUMNS, readResults } from "../bench_table.ts";
import { page, prose, sparseTable } from "./markdown.ts";

/** Renders `docs/reference/benchmarks.md`. */
export function renderBenchmarks(): string {
  const results = Object.entries(readResults());
  const usual = results[0]?.[1].machine;
  return page("Benchmark results", "tests/bench/results.json", [
    "[Performance](../operate/performance.md) has the headline figures, and\n" +
    "[Benchmark methods](../internals/benchmarks.md) explains each benchmark. The ratio is Batuta's\n" +
    "figure divided by the peer's: higher is better for rates, and lower is better for time, CPU\n" +
    "and memory. Compare figures only within one benchmark.",
    `\`deno task bench NAME\` runs the benchmark of a heading. Unless it names other hardware, it ran on ${usual}.`,
    ...results.flatMap(([name, { machine, note, figures }]) => [
      `## ${name}`,
      ...machine === usual ? [] : [`Measured on ${machine}.`],
      ...note === undefined ? [] : [note],
      sparseTable(COLUMNS, figures.map((figure) => cellsOf(figure).map(prose))),
    ]),
  ]);
}
