// SPDX-License-Identifier: AGPL-3.0-or-later

/** The usage metrics that have a chart: their series, units and texts. @module */

import { formatSize } from "../../../lib/lang/size.ts";
import type { Point } from "../../../proto/gen/batuta/usage_pb.ts";
import { formatNumber } from "../../core/text/format.ts";

type Field = Exclude<keyof Point, "timeMs" | `$${string}`>;

/** A line in a chart. */
interface Series {
  readonly label: string;
  readonly field: Field;
  /** The number of a `--chart-N` color. */
  readonly color: number;
}

/** The contents of one chart. */
export interface Metric {
  readonly title: string;
  readonly series: readonly [Series, ...Series[]];
  readonly capacity?: Field;
  /** Follows the capacity in a text. */
  readonly unit?: string;
  format(value: number): string;
}

/** At this share of a disk or of the memory, the kubelet is close to evicting pods. */
export const NEARLY_FULL = 0.85;

/** Formats a data rate. */
export function perSecond(rate: number): string {
  return `${formatSize(rate)}/s`;
}

/** Formats a share as a percentage. */
export function percent(used: number, capacity: number): string {
  const value = 100 * used / capacity;
  return value > 0 && value < 1 ? "<1%" : `${Math.round(value)}%`;
}

/** Busy processors. */
export const CPU: Metric = {
  title: "CPU",
  series: [{ label: "Used", field: "cpu", color: 1 }],
  capacity: "cpuCapacity",
  unit: "cores",
  format: (cores) =>
    cores < 100 ? String(Number(cores.toFixed(1))) : formatNumber(Math.round(cores)),
};

/** Memory in use. */
export const MEMORY: Metric = {
  title: "Memory",
  series: [{ label: "Used", field: "memory", color: 3 }],
  capacity: "memoryCapacity",
  format: formatSize,
};

/** Running pods. */
export const PODS: Metric = {
  title: "Pods",
  series: [{ label: "Running", field: "pods", color: 2 }],
  capacity: "podsCapacity",
  unit: "pods",
  format: (pods) => formatNumber(Math.round(pods)),
};

/** The traffic of the physical interfaces. */
export const NETWORK: Metric = {
  title: "Network traffic",
  series: [{ label: "Received", field: "received", color: 1 }, {
    label: "Sent",
    field: "sent",
    color: 4,
  }],
  format: perSecond,
};

/** The traffic of the disks. */
export const DISK_IO: Metric = {
  title: "Disk I/O",
  series: [{ label: "Read", field: "read", color: 2 }, {
    label: "Written",
    field: "written",
    color: 5,
  }],
  format: perSecond,
};

/** Formats a metric's value against its capacity: "3 of 8 cores". Empty without a value. */
export function formatUse(
  { series: [{ field }], capacity, unit, format }: Metric,
  at?: Point,
): string {
  const [used, most] = [at?.[field], capacity && at?.[capacity]];
  if (used === undefined) return "";
  return [format(used), most ? `of ${format(most)}` : "", unit].filter(Boolean).join(" ");
}

/** Describes a chart in words, for screen readers. */
export function describe(
  { title, series, format, unit }: Metric,
  points: readonly Point[],
): string {
  const parts = series.map(({ label, field }) => {
    const values = points.flatMap((point) => point[field] ?? []);
    if (values.length === 0) return `${label}: no data`;
    const text = (value: number) => [format(value), unit].filter(Boolean).join(" ");
    const [lowest, highest] = [Math.min(...values), Math.max(...values)];
    return `${label}: lowest ${text(lowest)}, highest ${text(highest)}, last ${
      text(values.at(-1) ?? 0)
    }`;
  });
  return `${title} chart. ${parts.join(". ")}.`;
}
