// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Usage section of a cluster or a machine: a card with a chart for each metric. @module */

import { useMemo, useState } from "react";
import type { Point, Report } from "../../../proto/gen/batuta/usage_pb.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { useParam } from "../../core/hooks/host.ts";
import { Grid } from "../../core/parts/card.tsx";
import { Load, onDemand } from "../../core/parts/load.tsx";
import { Text } from "../../core/parts/text.tsx";
import { describe, formatUse, type Metric, NEARLY_FULL, percent } from "./metrics.ts";
import type { PlotWindow } from "./plot.ts";
import "./usage.css";

const Chart = onDemand(async () => (await import("./chart.tsx")).Chart);

const MINUTES = new Map([["15m", 15], ["1h", 60], ["6h", 360], ["24h", 1_440], ["7d", 10_080]]);

/** The server keeps the history of a machine for this long. */
const MACHINE_MINUTES = 360;

/** A history that is shorter than the period fills the chart, unless it is shorter than this. */
const SHORTEST_MS = 120_000;

function periodOf({ history, timeMs }: Report, minutes: number): PlotWindow {
  const firstMs = Math.min(history[0]?.timeMs ?? timeMs, timeMs - SHORTEST_MS);
  const fromMs = Math.max(timeMs - minutes * 60_000, firstMs);
  // The last point before the period lets the line start at the edge.
  const first = Math.max(0, history.findLastIndex((point) => point.timeMs < fromMs));
  return { points: history.slice(first), fromMs, toMs: timeMs };
}

interface UsageProps {
  of: Remote<Report>;
  /** The metrics of each row of charts. */
  rows: readonly (readonly Metric[])[];
  /** Why values are missing. */
  note: string | false | undefined;
  isMachine?: boolean;
}

/** Renders the charts, and the buttons that select their period. */
export function UsageCharts({ of, rows, note, isMachine }: UsageProps) {
  const [period, setPeriod] = useParam("period", "1h");
  const data = useMemo(() => of.value && periodOf(of.value, MINUTES.get(period) ?? 60), [
    of.value,
    period,
  ]);
  return (
    <section className="section" aria-label="Usage">
      <div className="row section-head">
        <h2>Usage</h2>
        <span className="muted grow">{note && <Text value={note} />}</span>
        <div className="periods" role="group" aria-label="Period">
          {[...MINUTES].filter(([, minutes]) => !isMachine || minutes <= MACHINE_MINUTES).map((
            [name],
          ) => (
            <button
              key={name}
              type="button"
              className="button quiet"
              aria-pressed={name === period}
              onClick={() => setPeriod(name)}
            >
              {name}
            </button>
          ))}
        </div>
      </div>
      <Load of={{ ...of, value: data }} what="the usage">
        {(data) => (
          <div className="stack">
            {rows.map((metrics, at) => (
              <Grid key={at} min={260}>
                {metrics.map((metric) => (
                  <ChartCard key={metric.title} metric={metric} data={data} />
                ))}
              </Grid>
            ))}
          </div>
        )}
      </Load>
    </section>
  );
}

function ChartCard({ metric, data }: { metric: Metric; data: PlotWindow }) {
  const [hovered, setHovered] = useState<number>();
  const { points } = data;
  const at = points[hovered ?? points.length - 1];
  const hasData = points.some((point) => point[metric.series[0].field] !== undefined);
  const description = useMemo(() => describe(metric, points), [metric, points]);
  return (
    <section className="card chart-card" aria-label={metric.title}>
      <div className="row">
        <h3 className="stat-label grow">{metric.title}</h3>
        {hovered !== undefined && at && (
          <small className="muted">
            {new Date(at.timeMs).toLocaleTimeString([], {
              hourCycle: "h23",
              weekday: data.toMs - at.timeMs > MACHINE_MINUTES * 60_000 ? "short" : undefined,
            })}
          </small>
        )}
      </div>
      <div className="row readings">
        {metric.capacity ? <Share metric={metric} at={at} /> : metric.series.map((series) => {
          const value = at?.[series.field];
          return (
            <span key={series.field} className={`reading color-${series.color}`}>
              <span className="muted">{series.label}</span>{" "}
              <strong>{value === undefined ? "–" : metric.format(value)}</strong>
            </span>
          );
        })}
      </div>
      {hasData
        ? (
          <div className="chart" role="img" aria-label={description}>
            <Chart metric={metric} data={data} onHover={setHovered} />
          </div>
        )
        : <p className="chart no-data muted">No samples yet</p>}
    </section>
  );
}

function Share({ metric, at }: { metric: Metric; at: Point | undefined }) {
  const [used, capacity] = [at?.[metric.series[0].field], metric.capacity && at?.[metric.capacity]];
  const isKnown = used !== undefined && !!capacity;
  return (
    <>
      <span className={`stat-value ${isKnown && used > capacity * NEARLY_FULL ? "wrong" : ""}`}>
        {isKnown ? percent(used, capacity) : "–"}
      </span>{" "}
      <span className="muted">{formatUse(metric, at)}</span>
    </>
  );
}
