// SPDX-License-Identifier: AGPL-3.0-or-later

/** A histogram for what happens in every reconcile: that of the library builds a key each time. @module */

import type { Histogram, Registry } from "prom-client";

/** Options of {@linkcode createHistogram}. */
export interface HistogramOptions {
  readonly name: string;
  readonly help: string;
  readonly labelNames: readonly [string, string?];
  /** Upper bounds, ascending. */
  readonly buckets: readonly number[];
}

/** Registers a histogram, and returns what counts a value under the values of its labels. */
export function createHistogram(
  registry: Registry,
  { name, help, labelNames: [firstName, secondName], buckets }: HistogramOptions,
): (value: number, first: string, second?: string) => void {
  const series = new Map<string, Map<string, { sum: number; counts: number[] }>>();
  const bounds = [...buckets, "+Inf"];
  function* values() {
    for (const [first, bySecond] of series) {
      for (const [second, { sum, counts }] of bySecond) {
        const labels = { [firstName]: first, ...(secondName && { [secondName]: second }) };
        let value = 0;
        for (const [at, le] of bounds.entries()) {
          value += counts[at] ?? 0;
          yield { metricName: `${name}_bucket`, labels: { le, ...labels }, value };
        }
        yield { metricName: `${name}_sum`, labels, value: sum };
        yield { metricName: `${name}_count`, labels, value };
      }
    }
  }
  const get = () => ({ name, help, type: "histogram", values: [...values()] });
  // To show a metric, the registry asks no more of it.
  registry.registerMetric({ name, get } as unknown as Histogram);
  return (value, first, second = "") => {
    let bySecond = series.get(first);
    if (bySecond === undefined) series.set(first, bySecond = new Map());
    let one = bySecond.get(second);
    if (one === undefined) bySecond.set(second, one = { sum: 0, counts: bounds.map(() => 0) });
    let at = 0;
    while (value > (buckets[at] ?? Infinity)) at++;
    one.counts[at] = (one.counts[at] ?? 0) + 1;
    one.sum += value;
  };
}
