// SPDX-License-Identifier: AGPL-3.0-or-later

/** The usage of one machine or cluster during the last hours, in memory. @module */

import type { Point as PointMessage } from "../../../proto/gen/batuta/usage_pb.ts";

type Metric = Exclude<keyof PointMessage, "timeMs" | `$${string}`>;

/** Measured values; `undefined` where a value is unknown. */
export type Values = { [M in Metric]?: number | undefined };

/** The values at one time. A point without values marks a failed sample. */
export type Point = Values & { readonly timeMs: number };

const MINUTE_MS = 60_000;

/** How long a point is kept. */
export const RETENTION_MS = 360 * MINUTE_MS;

/** After this time, the points of each minute are replaced by their average. */
const DETAIL_MS = 15 * MINUTE_MS;

/** Combines the known values of each metric. */
function combine(points: readonly Point[], by: "sum" | "average"): Values {
  const known = new Map<Metric, number[]>();
  for (const { timeMs: _, ...values } of points) {
    for (const [metric, value] of Object.entries(values) as [Metric, number | undefined][]) {
      if (value === undefined) continue;
      if (!known.has(metric)) known.set(metric, []);
      known.get(metric)?.push(value);
    }
  }
  return Object.fromEntries([...known].map(([metric, all]) => [
    metric,
    all.reduce((sum, value) => sum + value) / (by === "sum" ? 1 : all.length),
  ]));
}

/**
 * Adds up the CPU, memory and pods of machines. A machine's capacity counts only if its usage is
 * known, because the share would be too low otherwise: for example, CPU after a reboot.
 */
export function totalOf(points: readonly Point[]): Values {
  const total: Values = {};
  for (const used of ["cpu", "memory", "pods"] as const) {
    const sums = combine(points.filter((point) => point[used] !== undefined), "sum");
    [total[used], total[`${used}Capacity`]] = [sums[used], sums[`${used}Capacity`]];
  }
  return total;
}

/** At most one point for each minute, and all points of the last 15 minutes. */
export class History {
  #old: Point[] = [];
  #recent: Point[] = [];

  /** The newest point. */
  get last(): Point | undefined {
    return this.#recent.at(-1) ?? this.#old.at(-1);
  }

  /** Appends a point. If the clock was set back, the points from its future are dropped. */
  add(point: Point): void {
    for (const points of [this.#recent, this.#old]) {
      while ((points.at(-1)?.timeMs ?? -1) >= point.timeMs) points.pop();
    }
    this.#recent.push(point);
    this.#age(point.timeMs);
  }

  /** All points, the oldest first. */
  list(nowMs: number): Point[] {
    this.#age(nowMs);
    return [...this.#old, ...this.#recent];
  }

  #age(nowMs: number): void {
    const minuteOf = ({ timeMs }: { timeMs: number }) => Math.floor(timeMs / MINUTE_MS);
    const firstRecent = minuteOf({ timeMs: nowMs - DETAIL_MS });
    const due = this.#recent.findLastIndex((point) => minuteOf(point) < firstRecent) + 1;
    for (const points of Map.groupBy(this.#recent.splice(0, due), minuteOf).values()) {
      this.#old.push({ timeMs: points.at(-1)?.timeMs ?? 0, ...combine(points, "average") });
    }
    this.#old.splice(0, this.#old.findLastIndex(({ timeMs }) => timeMs < nowMs - RETENTION_MS) + 1);
  }
}
