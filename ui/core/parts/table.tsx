// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A sortable, virtualized table: all rows have the same height, and only visible rows are rendered.
 *
 * @module
 */

import { type ReactNode, useId, useLayoutEffect, useMemo, useRef, useState } from "react";
import { useParam } from "../hooks/shell.ts";
import { useSize } from "../hooks/size.ts";
import { sortedBy } from "../text/order.ts";
import { visible } from "../text/safe.ts";
import { type SelectionProps, useCursor } from "./cursor.ts";
import { shown, Text } from "./text.tsx";

/** One column. */
export interface Column<R> {
  readonly title: string;
  cell(row: R): ReactNode;
  readonly sort?: (row: R) => string | number;
  /** The minimum width in pixels. */
  readonly width?: number;
  /** The column's share of the remaining width. */
  readonly grow?: number;
  readonly align?: "end";
  /** Optional columns are hidden, last first, to avoid horizontal scrolling. */
  readonly isSpare?: boolean;
}

interface TableProps<R> extends SelectionProps<R> {
  label: string;
  columns: readonly Column<R>[];
}

/** Extra rows rendered beyond each edge, so that fast scrolling shows no gap. */
const OVERSCAN_ROWS = 8;
/** Fewer for a main table with a selection, where each keystroke of a filter replaces all rows. */
const MAIN_OVERSCAN_ROWS = 3;
const TICK_PX = 36;
const COLUMN_PX = 120;

/** Sorts rows by the column with the title `order`. A leading `-` sorts in descending order. */
export function inOrder<R>(
  rows: readonly R[],
  columns: readonly Column<R>[],
  order: string,
): readonly R[] {
  const keyOf = columns.find(({ title }) => title === order.replace(/^-/, ""))?.sort;
  return keyOf === undefined ? rows : sortedBy(rows, keyOf, order.startsWith("-"));
}

/** A table of any length. */
export function Table<R>(props: TableProps<R>) {
  const { label, idOf, selected, main } = props;
  const [inAddress, local] = [useParam("sort"), useState("")];
  const [order, setOrder] = main ? inAddress : local;
  const rows = useMemo(() => inOrder(props.rows, props.columns, order), [
    props.rows,
    props.columns,
    order,
  ]);
  const [box, head] = [useRef<HTMLDivElement>(null), useRef<HTMLDivElement>(null)];
  const rowPx = useSize(head).height || 36;
  const { width, height } = useSize(box);
  const inSight = Math.ceil(height / rowPx);
  const room = width - (selected ? TICK_PX : 0);
  const columns = useMemo(() => fitting(props.columns, room), [props.columns, room]);
  const [top, setTop] = useState(0);
  const prefix = useId();
  const cursor = useCursor(
    { ...props, rows },
    box,
    (key, at) =>
      ({
        ArrowDown: at + 1,
        ArrowUp: at - 1,
        PageDown: at + inSight - 2,
        PageUp: at - inSight + 2,
      })[key],
  );
  useLayoutEffect(() => {
    if (box.current === null || cursor.at < 0) return;
    const { scrollTop, clientHeight } = box.current;
    box.current.scrollTop = Math.min(
      cursor.at * rowPx,
      Math.max(scrollTop, (cursor.at + 2) * rowPx - clientHeight),
    );
  }, [cursor.id]);
  const isRecycled = main && selected !== undefined;
  const overscan = isRecycled ? MAIN_OVERSCAN_ROWS : OVERSCAN_ROWS;
  const first = Math.max(0, Math.min(top, rows.length - inSight) - overscan);
  const firstKey = useFirstKey(first);
  const drawn = rows.slice(first, first + inSight + 2 * overscan);
  return (
    <div
      ref={box}
      role="grid"
      tabIndex={0}
      className={`table ${leastWidth(columns) > room ? "wide" : ""} ${main ? "main" : ""} ${
        props.onOpen ? "opens" : ""
      }`}
      aria-label={visible(label)}
      aria-rowcount={rows.length + 1}
      aria-multiselectable={selected && true}
      aria-activedescendant={drawn[cursor.at - first] === undefined
        ? undefined
        : `${prefix}_${cursor.at}`}
      style={tracksOf(columns, selected !== undefined)}
      onScroll={(event) => setTop(Math.floor(event.currentTarget.scrollTop / rowPx))}
      onKeyDown={cursor.onKeyDown}
    >
      <div role="row" aria-rowindex={1} className="table-head" ref={head}>
        {selected && (
          <Tick
            role="columnheader"
            label="Select all"
            isOn={cursor.hasAll}
            onToggle={cursor.toggleAll}
          />
        )}
        {columns.map((column, index) => (
          <Heading key={index} column={column} order={order} onOrder={setOrder} />
        ))}
      </div>
      <div role="rowgroup" style={{ height: `${rows.length * rowPx}px` }}>
        {drawn.map((row, offset) => {
          const [id, at] = [idOf(row), first + offset];
          return (
            <div
              key={isRecycled ? firstKey + offset : id}
              role="row"
              id={`${prefix}_${at}`}
              aria-rowindex={at + 2}
              aria-selected={selected?.has(id)}
              className={at === cursor.at ? "current" : undefined}
              style={{ top: `${at * rowPx}px` }}
              onClick={(event) => {
                if (!(event.target as Element).closest("a,button,label,select,input")) {
                  cursor.click(at, event);
                }
              }}
            >
              {selected && (
                <Tick
                  role="gridcell"
                  label="Select"
                  isOn={selected.has(id)}
                  onToggle={(shiftKey) => cursor.click(at, { shiftKey, ctrlKey: true })}
                />
              )}
              <Cells row={row} columns={columns} />
            </div>
          );
        })}
      </div>
    </div>
  );
}

/** A sentence in a cell: on two lines, and whole in the tooltip. */
export function LongText({ value }: { value: string }) {
  return (
    <span className="two-lines" title={visible(value)}>
      <Text value={value} />
    </span>
  );
}

function leastWidth(columns: readonly { width?: number }[]): number {
  return columns.reduce((sum, { width = COLUMN_PX }) => sum + width, 0);
}

function fitting<R>(columns: readonly Column<R>[], room: number): readonly Column<R>[] {
  const spare = columns.findLastIndex(({ isSpare }) => isSpare);
  return spare < 0 || leastWidth(columns) <= room
    ? columns
    : fitting(columns.toSpliced(spare, 1), room);
}

/**
 * Returns the key of the first row, so that row elements are reused after a jump, sort or filter.
 * That is much faster than creating them. Use only for selectable rows without focusable buttons.
 */
function useFirstKey(first: number): number {
  const last = useRef({ first, key: 0 }).current;
  if (Math.abs(first - last.first) <= OVERSCAN_ROWS) last.key += first - last.first;
  last.first = first;
  return last.key;
}

function tracksOf<R>(columns: readonly Column<R>[], hasTicks: boolean): Record<string, string> {
  const tracks = [...hasTicks ? [{ width: TICK_PX, grow: 0 }] : [], ...columns];
  return {
    "--tracks": tracks.map(({ width = COLUMN_PX, grow = 1 }) => `minmax(${width}px,${grow}fr)`)
      .join(" "),
    "--least": `${leastWidth(tracks)}px`,
  };
}

function titleIfCut({ currentTarget: box }: { currentTarget: HTMLElement }): void {
  box.title = box.scrollWidth > box.clientWidth ? box.textContent ?? "" : "";
}

function Cells<R>({ row, columns }: { row: R; columns: readonly Column<R>[] }) {
  return useMemo(() => (
    <>
      {columns.map(({ cell, align }, index) => (
        <div
          key={index}
          role="gridcell"
          className={align}
          onMouseEnter={titleIfCut}
        >
          {shown(cell(row))}
        </div>
      ))}
    </>
  ), [row, columns]);
}

function Heading<R>(
  { column: { title, sort, align }, order, onOrder }: {
    column: Column<R>;
    order: string;
    onOrder(order: string): void;
  },
) {
  const way = !sort
    ? undefined
    : order === title
    ? "ascending"
    : order === `-${title}`
    ? "descending"
    : undefined;
  const next = way === undefined ? title : way === "ascending" ? `-${title}` : "";
  return (
    <div role="columnheader" aria-sort={way} className={align}>
      {sort
        ? <button type="button" onClick={() => onOrder(next)}>{visible(title)}</button>
        : visible(title) || <span className="unseen">Actions</span>}
    </div>
  );
}

function Tick(
  { role, label, isOn, onToggle }: {
    role: "gridcell" | "columnheader";
    label: string;
    isOn: boolean;
    onToggle(isRange: boolean): void;
  },
) {
  return (
    <div role={role} className="tick">
      <label>
        <input
          type="checkbox"
          tabIndex={role === "gridcell" ? -1 : 0}
          checked={isOn}
          readOnly
          onClick={(event) => onToggle(event.shiftKey)}
        />
        <span className="unseen">{label}</span>
      </label>
    </div>
  );
}
