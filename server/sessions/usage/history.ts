// SPDX-License-Identifier: AGPL-3.0-or-later

/** The past usage of one machine or cluster. @module */

import type { Point as PointMessage } from "../../../proto/gen/batuta/usage_pb.ts";

type Metric = Exclude<keyof PointMessage, "timeMs" | `$${string}`>;

/** Measured values; `undefined` where a value is unknown. */
export type Values = { [M in Metric]?: number | undefined };

/** The values at one time. A point without values marks a failed sample. */
export type Point = Values & { readonly timeMs: number };

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

/** How long a machine's points are kept. A cluster's are then averaged by the hour. */
export const RETENTION_MS = 6 * HOUR_MS;

/** How long a cluster's points are kept. */
export const CLUSTER_RETENTION_MS = 7 * 24 * HOUR_MS;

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

/** Removes the points of the periods that ended before a time, and returns each one's average. */
function takeAverages(points: Point[], periodMs: number, beforeMs: number): Point[] {
  const periodOf = ({ timeMs }: { timeMs: number }) => Math.floor(timeMs / periodMs);
  const firstKept = periodOf({ timeMs: beforeMs });
  const due = points.splice(0, points.findLastIndex((point) => periodOf(point) < firstKept) + 1);
  return [...Map.groupBy(due, periodOf).values()]
    .map((all) => ({ timeMs: all.at(-1)?.timeMs ?? 0, ...combine(all, "average") }));
}

/** All points of the last 15 minutes, one a minute for six hours, and one an hour before that. */
export class History {
  readonly #retentionMs: number;
  readonly #hours: Point[] = [];
  readonly #minutes: Point[] = [];
  readonly #recent: Point[];

  /** @param saved The result of an earlier `list`. */
  constructor(retentionMs = RETENTION_MS, saved: readonly Point[] = []) {
    [this.#retentionMs, this.#recent] = [retentionMs, [...saved]];
  }

  /** The newest point. */
  get last(): Point | undefined {
    return this.#recent.at(-1) ?? this.#minutes.at(-1) ?? this.#hours.at(-1);
  }

  /** Appends a point. If the clock was set back, the points from its future are dropped. */
  add(point: Point): void {
    for (const points of [this.#recent, this.#minutes, this.#hours]) {
      while ((points.at(-1)?.timeMs ?? -1) >= point.timeMs) points.pop();
    }
    this.#recent.push(point);
    this.#age(point.timeMs);
  }

  /** All points, the oldest first. */
  list(nowMs: number): Point[] {
    this.#age(nowMs);
    return [...this.#hours, ...this.#minutes, ...this.#recent];
  }

  #age(nowMs: number): void {
    this.#minutes.push(...takeAverages(this.#recent, MINUTE_MS, nowMs - DETAIL_MS));
    this.#hours.push(...takeAverages(this.#minutes, HOUR_MS, nowMs - RETENTION_MS));
    const firstMs = nowMs - this.#retentionMs;
    for (const points of [this.#hours, this.#minutes]) {
      points.splice(0, points.findLastIndex(({ timeMs }) => timeMs < firstMs) + 1);
    }
  }
}
