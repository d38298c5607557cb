// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The grid of a run, with a row for each host and a column for each task. Only the rows and columns
 * in sight are rendered.
 *
 * @module
 */

import { useId, useLayoutEffect, useRef, useState } from "react";
import { useSize } from "../../core/hooks/size.ts";
import { Text } from "../../core/parts/text.tsx";
import { formatNumber } from "../../core/text/format.ts";
import { visible } from "../../core/text/safe.ts";
import { labelOf, Status, toneOf } from "../parts/status.tsx";
import type { HostRow, TaskColumn } from "./grid_model.ts";

/** A host of a run, with its results if it has any. */
export interface GridRow {
  readonly sid: string;
  readonly outcome: string;
  readonly error: string | null;
  readonly cells: HostRow["cells"] | undefined;
}

interface GridProps {
  rows: readonly GridRow[];
  columns: readonly TaskColumn[];
  isDry: boolean;
  /** The cell whose result is open. Without a column, it is the host's own cell. */
  open: { sid: string; column: TaskColumn | undefined } | undefined;
  onOpen(row: GridRow, column: TaskColumn | undefined): void;
}

const ROW_PX = 32;
/** Columns that are at least `labeled` wide have horizontal headings and words in their cells. */
const COLUMN_PX = { least: 36, labeled: 120, most: 200 };
const NARROW_PX = 600;
const OVERSCAN = 4;

const MARKS: Readonly<Record<string, string>> = {
  ok: "m3.5 8.5 3 3 6-7",
  changed: "M2.5 9c2-5 3.5-3 5.5-1s3.5 4 5.5-1",
  failed: "m4 4 8 8m0-8-8 8",
  timed_out: "M8 2.5a5.5 5.5 0 1 0 .01 0M8 5v3l2 1.5",
  skipped: "M4.5 8h7",
  unknown: "M5.5 6a2.5 2.5 0 1 1 3.5 2.300c-.7.3-1 .8-1 1.5M8 12.5v.01",
};

/** In check mode, a task that reports a change has not made it. */
export function inMode(status: string, isDry: boolean): string {
  return isDry && status === "changed" ? "would_change" : status;
}

function layOut(width: number, columns: number) {
  const hostPx = width < NARROW_PX ? 164 : 320;
  const share = Math.floor((width - hostPx) / Math.max(1, columns));
  const isLabeled = share >= COLUMN_PX.labeled;
  const columnPx = Math.max(COLUMN_PX.least, Math.min(share, isLabeled ? COLUMN_PX.most : 56));
  return { hostPx, columnPx, isLabeled, headPx: isLabeled ? 64 : 168 };
}

/** Returns the indexes of the items in sight, and the index of the current item. */
function inSight(start: number, size: number, itemPx: number, total: number, current: number) {
  const count = Math.ceil(size / itemPx) + 2 * OVERSCAN;
  const first = Math.max(0, Math.min(Math.floor(start / itemPx) - OVERSCAN, total - count));
  const indexes = Array.from({ length: Math.min(count, total) }, (_, offset) => first + offset);
  return [...new Set(current < 0 ? indexes : [...indexes, current])].sort((a, b) => a - b);
}

export function RunGrid({ rows, columns, isDry, open, onOpen }: GridProps) {
  const [box, prefix] = [useRef<HTMLDivElement>(null), `${useId()}_`];
  const { width, height } = useSize(box);
  const { hostPx, columnPx, headPx, isLabeled } = layOut(width, columns.length);
  const [scroll, setScroll] = useState({ top: 0, left: 0 });
  const [cursor, setCursor] = useState(open);
  useLayoutEffect(() => void (open && setCursor(open)), [open?.sid, open?.column]);
  const y = rows.findIndex(({ sid }) => sid === cursor?.sid);
  const x = cursor?.column ? columns.indexOf(cursor.column) : -1;
  useLayoutEffect(() => {
    if (box.current === null || y < 0) return;
    const { scrollTop, scrollLeft, clientHeight, clientWidth } = box.current;
    const [below, beyond] = [headPx + (y + 1) * ROW_PX, hostPx + (x + 1) * columnPx];
    box.current.scrollTo(
      Math.min(Math.max(0, x) * columnPx, Math.max(scrollLeft, beyond - clientWidth)),
      Math.min(y * ROW_PX, Math.max(scrollTop, below - clientHeight)),
    );
  }, [cursor, width]);
  const move = (toY: number, toX: number, opens: boolean): void => {
    const row = rows[Math.max(0, Math.min(rows.length - 1, toY))];
    const column = columns[Math.min(columns.length - 1, toX)];
    if (row === undefined) return;
    setCursor({ sid: row.sid, column });
    if (opens) onOpen(row, column);
  };
  const page = Math.max(1, Math.floor((height - headPx) / ROW_PX) - 1);
  const drawn = inSight(scroll.left, width, columnPx, columns.length, x);
  const placeOf = (at: number) => ({ left: `${hostPx + at * columnPx}px`, width: `${columnPx}px` });
  const cellOf = (atY: number, atX: number) => ({
    id: `${prefix}${atY}_${atX}`,
    "aria-colindex": atX + 2,
    "aria-selected": atY === y && atX === x,
    onClick: () => move(atY, atX, true),
  });
  return (
    <div
      ref={box}
      role="grid"
      tabIndex={0}
      className={`run-grid main ${isLabeled ? "labeled" : ""} ${width < NARROW_PX ? "narrow" : ""}`}
      aria-label="Results by host and task"
      aria-rowcount={rows.length + 1}
      aria-colcount={columns.length + 1}
      aria-activedescendant={y < 0 ? undefined : `${prefix}${y}_${x}`}
      style={{ "--host": `${hostPx}px`, "--least": `${hostPx + columns.length * columnPx}px` }}
      onScroll={({ currentTarget: { scrollTop, scrollLeft } }) =>
        setScroll({ top: scrollTop, left: scrollLeft })}
      onKeyDown={(event) => {
        const to = stepOf(event, y, x, page);
        if (to === undefined) return;
        event.preventDefault();
        move(...to, open !== undefined || event.key === "Enter" || event.key === " ");
      }}
    >
      <div role="row" aria-rowindex={1} className="run-head" style={{ height: `${headPx}px` }}>
        <div role="columnheader" aria-colindex={1} className="run-host">Host</div>
        {drawn.map((at) => (
          <Heading key={at} at={at} column={columns[at]} style={placeOf(at)} isDry={isDry} />
        ))}
      </div>
      <div role="rowgroup" style={{ height: `${rows.length * ROW_PX}px` }}>
        {inSight(scroll.top, height, ROW_PX, rows.length, y).map((atY) => {
          const { sid = "", outcome = "", cells } = rows[atY] ?? {};
          return (
            <div key={sid} role="row" aria-rowindex={atY + 2} style={{ top: `${atY * ROW_PX}px` }}>
              <div role="rowheader" className="run-host" title={visible(sid)} {...cellOf(atY, -1)}>
                <Text value={sid} />
                <Status value={inMode(outcome, isDry)} />
              </div>
              {drawn.map((at) => (
                <div key={at} role="gridcell" style={placeOf(at)} {...cellOf(atY, at)}>
                  <Mark
                    status={columns[at] && cells?.get(columns[at])?.status}
                    {...{ isDry, isLabeled }}
                  />
                </div>
              ))}
            </div>
          );
        })}
      </div>
    </div>
  );
}

/** Explains the marks of a grid whose columns may be too narrow for words. */
export function Legend({ columns, isDry }: Pick<GridProps, "columns" | "isDry">) {
  const statuses = Object.keys(MARKS).filter((each) => columns.some(({ counts }) => counts[each]));
  return (
    <div className="row end run-legend" aria-hidden="true">
      {statuses.map((status) => (
        <small key={status} className="row muted">
          <Mark status={status} isDry={isDry} isLabeled={false} />
          {labelOf(inMode(status, isDry))}
        </small>
      ))}
    </div>
  );
}

/** Returns the row and column to which a key moves the cursor. */
function stepOf(
  { key, ctrlKey, altKey }: Pick<KeyboardEvent, "key" | "ctrlKey" | "altKey">,
  y: number,
  x: number,
  page: number,
): [number, number] | undefined {
  const steps: Record<string, [number, number]> = {
    ArrowDown: [y + 1, x],
    ArrowUp: [y - 1, x],
    ArrowRight: [y, x + 1],
    ArrowLeft: [y, x - 1],
    PageDown: [y + page, x],
    PageUp: [y - page, x],
    Home: [ctrlKey ? 0 : y, -1],
    End: [ctrlKey ? Infinity : y, Infinity],
    Enter: [y, x],
    " ": [y, x],
  };
  return altKey ? undefined : steps[key];
}

function Heading({ column, at, style, isDry }: {
  column: TaskColumn | undefined;
  at: number;
  style: Record<string, string>;
  isDry: boolean;
}) {
  if (column === undefined) return null;
  const name = column.name || column.module;
  const counts = Object.keys(MARKS).flatMap((status) => {
    const count = column.counts[status];
    return count ? [{ status, count }] : [];
  });
  const summary = counts.map(({ status, count }) =>
    `${labelOf(inMode(status, isDry))}: ${formatNumber(count)}`
  );
  return (
    <div
      role="columnheader"
      aria-colindex={at + 2}
      style={style}
      title={[visible(name), ...summary].join("\n")}
    >
      <span className="run-task">
        <Text value={name} />
      </span>
      <span className="run-bar">
        {counts.map(({ status, count }) => (
          <span key={status} className={toneOf(status)} style={{ flexGrow: count }} />
        ))}
      </span>
    </div>
  );
}

function Mark(
  { status, isDry, isLabeled }: { status: string | undefined; isDry: boolean; isLabeled: boolean },
) {
  if (status === undefined) return <span className="unseen">No result</span>;
  const label = labelOf(inMode(status, isDry));
  return (
    <span className={`run-mark ${toneOf(status)}`} title={label}>
      <svg viewBox="0 0 16 16" aria-hidden="true" className="icon">
        <path d={MARKS[status]} />
      </svg>
      <span className={isLabeled ? undefined : "unseen"}>{label}</span>
    </span>
  );
}
