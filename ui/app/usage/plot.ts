// SPDX-License-Identifier: AGPL-3.0-or-later

/** Draws a metric with uPlot. This module is loaded when the first chart is shown. @module */

import uPlot from "uplot";
import type { Point } from "../../../proto/gen/batuta/usage_pb.ts";
import type { Metric } from "./metrics.ts";

/** The points to draw, and the visible period. */
export interface PlotWindow {
  readonly points: readonly Point[];
  readonly fromMs: number;
  readonly toMs: number;
}

/** A chart with one size and one theme. */
export interface Plot {
  draw(data: PlotWindow): void;
  destroy(): void;
}

/** The distances between the ticks of the time axis, in seconds. */
const TIME_STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1_440, 2_880, 5_760]
  .map((minutes) => minutes * 60);
const DAY_SECONDS = 86_400;

/** Resolves a color, because a canvas knows no CSS variables. */
function colorIn(element: HTMLElement, color: string): string {
  element.style.color = color;
  const resolved = getComputedStyle(element).color;
  element.style.color = "";
  return resolved;
}

/** The indexes of values without a neighbor, which a line would not show. */
function isolated({ data }: uPlot, series: number): number[] {
  const values = Array.from<number | null | undefined>(data[series] ?? []);
  const has = (at: number): boolean => typeof values[at] === "number";
  return [...values.keys()].filter((at) => has(at) && !has(at - 1) && !has(at + 1));
}

function axesOf(element: HTMLElement, metric: Metric): uPlot.Axis[] {
  const common = {
    stroke: colorIn(element, "var(--muted)"),
    font: `11px ${getComputedStyle(element).fontFamily}`,
    ticks: { show: false },
  };
  const clock = (seconds: number) =>
    new Date(seconds * 1000).toLocaleTimeString([], {
      hour: "2-digit",
      minute: "2-digit",
      hourCycle: "h23",
    });
  const day = (seconds: number) =>
    new Date(seconds * 1000).toLocaleDateString([], { month: "short", day: "numeric" });
  return [
    {
      ...common,
      size: 22,
      gap: 6,
      space: 64,
      incrs: TIME_STEPS,
      grid: { show: false },
      values: (_, splits, __, ___, step) => splits.map(step < DAY_SECONDS ? clock : day),
    },
    {
      ...common,
      size: (_, labels: string[] | null) =>
        12 + 6.5 * Math.max(1, ...labels?.map(({ length }) => length) ?? []),
      gap: 6,
      grid: { stroke: colorIn(element, "var(--chart-grid)"), width: 1 },
      splits: (_, __, ___, top) => [0, top / 2, top],
      values: (_, splits) => splits.map((value) => metric.format(value)),
    },
  ];
}

/** Creates a chart that fills an element. `onHover` gets the index of the point under the pointer. */
export function createPlot(
  element: HTMLElement,
  metric: Metric,
  onHover: (index: number | undefined) => void,
): Plot {
  const { series, capacity } = metric;
  const lines = series.map(({ color }): uPlot.Series => {
    const stroke = colorIn(element, `var(--chart-${color})`);
    const fill = colorIn(element, `color-mix(in srgb, ${stroke} ${16 / series.length}%, #0000)`);
    return {
      stroke,
      fill,
      width: 1.5,
      points: { show: false, size: 5, fill: stroke, filter: isolated },
    };
  });
  const limit = {
    stroke: colorIn(element, "var(--chart-6)"),
    dash: [4, 4],
    points: { show: false },
  };
  const fields = [...series.map(({ field }) => field), ...capacity ? [capacity] : []];
  let period: [number, number] = [0, 1];
  // A power of two has round halves in binary units.
  const topOf = (highest: number | null) =>
    capacity ? highest || 2 : 2 ** Math.ceil(Math.log2(Math.max(1024, highest ?? 0)));
  const plot = new uPlot(
    {
      width: element.clientWidth,
      height: element.clientHeight,
      padding: [12, 14, 0, 0],
      legend: { show: false },
      cursor: {
        y: false,
        drag: { x: false, y: false },
        sync: { key: "usage" },
        points: { size: 7 },
      },
      scales: { x: { range: () => period }, y: { range: (_, __, highest) => [0, topOf(highest)] } },
      axes: axesOf(element, metric),
      series: [{}, ...lines, ...capacity ? [limit] : []],
      hooks: { setCursor: [({ cursor }) => onHover(cursor.idx ?? undefined)] },
    },
    [[], ...fields.map(() => [])],
    element,
  );
  return {
    draw({ points, fromMs, toMs }) {
      period = [fromMs / 1000, toMs / 1000];
      plot.setData([
        points.map(({ timeMs }) => timeMs / 1000),
        ...fields.map((field) => points.map((point) => point[field] ?? null)),
      ]);
    },
    destroy: () => plot.destroy(),
  };
}
