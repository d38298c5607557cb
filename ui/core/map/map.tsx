// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The fleet map: draws every machine as a cell or a card, and handles selection by mouse and
 * keyboard.
 *
 * @module
 */

import { type ReactNode, useLayoutEffect, useMemo, useRef, useState } from "react";
import { type MachineRow, reasonOf, stateWord } from "../fleet/row.ts";
import { StateBadge } from "../fleet/state_badge.tsx";
import { summarize } from "../fleet/summary.ts";
import { useSize } from "../hooks/size.ts";
import { Badge } from "../parts/badge.tsx";
import { type SelectionProps, useCursor } from "../parts/cursor.ts";
import { Text } from "../parts/text.tsx";
import { count, formatNumber } from "../text/format.ts";
import { visible } from "../text/safe.ts";
import { Canvas } from "./canvas.tsx";
import { type Box, type Layout, layOut, overlaps, stepFrom, type Tile } from "./layout.ts";

/** The attribute by which machines are grouped. */
export interface Grouping {
  /** The attribute's display name, such as "cluster". */
  readonly noun: string;
  of(row: MachineRow): string;
}

interface MapProps extends SelectionProps<MachineRow> {
  selected: ReadonlySet<string>;
  grouping: Grouping;
  onGroup(name: string): void;
}

/** A shorter pointer movement is a click, not a drag. */
const DRAG_PX = 5;
const TIP_WIDTH = 280;

function place({ x, y, width, height }: Box): Record<string, string> {
  return { left: `${x}px`, top: `${y}px`, width: `${width}px`, height: `${height}px` };
}

/** Reuses the previous layout if only machine states have changed. */
function useLayout(rows: readonly MachineRow[], grouping: Grouping, width: number): Layout {
  const last = useMemo<{ rows?: readonly MachineRow[]; layout?: Layout }>(() => ({}), [
    grouping,
    width,
  ]);
  const isInPlace = (was: MachineRow, at: number): boolean =>
    was === rows[at] || was.id === rows[at]?.id && grouping.of(was) === grouping.of(rows[at]);
  const holds = last.rows === rows ||
    last.layout?.cells.length === rows.length && last.rows?.every(isInPlace);
  last.rows = rows;
  return last.layout = holds && last.layout ||
    layOut(width > 0 ? rows : [], grouping.of, { width, height: innerHeight });
}

/** Renders the frames of the groups, again only when their numbers of problems change. */
function useTiles(
  { tiles }: Layout,
  rows: readonly MachineRow[],
  grouping: Grouping,
  onGroup: MapProps["onGroup"],
): ReactNode {
  const latest = useRef(onGroup);
  latest.current = onGroup;
  const needy = summarize(rows).unsettled.filter(({ state }) => state === "attention");
  const groups = Map.groupBy(needy, grouping.of);
  const counts = tiles.map(({ names }) =>
    names.reduce((sum, name) => sum + (groups.get(name)?.length ?? 0), 0)
  );
  return useMemo(() =>
    tiles.map((tile, at) => (
      <Frame
        key={tile.names[0]}
        tile={tile}
        needy={counts[at] ?? 0}
        noun={grouping.noun}
        onGroup={(name) => latest.current(name)}
      />
    )), [tiles, counts.join()]);
}

/**
 * Renders the map. Screen readers announce only the machine under the cursor; the table lists all.
 */
export function FleetMap(props: MapProps) {
  const { rows, grouping, selected, onSelect, onGroup } = props;
  const [box, mark] = [useRef<HTMLDivElement>(null), useRef<HTMLDivElement>(null)];
  const { width } = useSize(box);
  const layout = useLayout(rows, grouping, width);
  const { cells, hasCards } = layout;
  const placed = useMemo(() => cells.map(({ index }) => rows[index] as MachineRow), [cells, rows]);
  const cursor = useCursor({ ...props, rows: placed }, box, (key, at) => stepFrom(cells, key, at));
  useLayoutEffect(() => void mark.current?.scrollIntoView({ block: "nearest" }), [
    cursor.id,
    width,
  ]);
  const [hovered, setHovered] = useState(-1);
  const [region, setRegion] = useState<Box>();
  const start = useRef<Box | undefined>(undefined);
  const spanTo = ({ clientX, clientY }: { clientX: number; clientY: number }): Box => {
    const { left = 0, top = 0 } = box.current?.getBoundingClientRect() ?? {};
    const to = { x: clientX - left, y: clientY - top };
    const { x, y } = start.current ?? to;
    return {
      x: Math.min(x, to.x),
      y: Math.min(y, to.y),
      width: Math.abs(x - to.x) + 0.1,
      height: Math.abs(y - to.y) + 0.1,
    };
  };
  const endDrag = (): void => setRegion(start.current = undefined);
  const tiles = useTiles(layout, rows, grouping, onGroup);
  const [under, tipped] = [placed[cursor.at], hovered >= 0 || props.current ? hovered : cursor.at];
  const [marked, tipCell, tipRow] = [cells[cursor.at], cells[tipped], placed[tipped]];
  return (
    <div
      ref={box}
      className={`map main ${hovered >= 0 ? "pointed" : ""}`}
      role="application"
      tabIndex={0}
      aria-label={`Map of ${count(rows.length, "machine")}`}
      style={{ height: `${layout.height}px` }}
      onKeyDown={cursor.onKeyDown}
      onPointerDown={(event) => {
        if (event.button !== 0 || (event.target as Element).closest("button")) return;
        start.current = spanTo(event);
        event.currentTarget.setPointerCapture(event.pointerId);
      }}
      onPointerMove={(event) => {
        const span = spanTo(event);
        if (span.width + span.height > DRAG_PX) setRegion(span);
        else setHovered(cells.findIndex((cell) => overlaps(cell, span)));
      }}
      onPointerUp={(event) => {
        if (start.current === undefined) return;
        const span = spanTo(event);
        const hit = cells.flatMap((cell, at) => overlaps(cell, span) ? [at] : []);
        const kept = event.shiftKey || event.ctrlKey || event.metaKey ? selected : [];
        if (span.width + span.height > DRAG_PX) {
          onSelect?.(new Set([...kept, ...hit.flatMap((at) => placed[at]?.id ?? [])]));
        } else if (hit[0] !== undefined) cursor.click(hit[0], event);
        endDrag();
        setHovered(-1);
      }}
      onPointerCancel={endDrag}
      onPointerLeave={() => setHovered(-1)}
    >
      {tiles}
      {hasCards
        ? cells.map((cell, at) =>
          placed[at] && (
            <div
              key={placed[at].id}
              className={`map-card ${selected.has(placed[at].id) ? "chosen" : ""}`}
              style={place(cell)}
            >
              <Card row={placed[at]} />
            </div>
          )
        )
        : <Canvas layout={layout} width={width} rows={placed} selected={selected} />}
      {marked && (
        <div
          ref={mark}
          className={`map-cursor ${hasCards ? "inside" : ""}`}
          style={place(marked)}
        />
      )}
      {region && <div className="map-region" style={place(region)} />}
      {!hasCards && !region && tipCell && tipRow && (
        <div
          className="map-tip"
          aria-hidden="true"
          style={{
            left: `${Math.max(0, Math.min(tipCell.x, width - TIP_WIDTH))}px`,
            top: `${tipCell.y}px`,
          }}
        >
          <Card row={tipRow} group={grouping.of(tipRow)} />
        </div>
      )}
      <span className="unseen" aria-live="polite">
        {under && (
          <Text
            value={`${under.name}, ${stateWord(under.state)}${
              selected.has(under.id) ? ", selected" : ""
            }`}
          />
        )}
      </span>
    </div>
  );
}

function Card({ row, group }: { row: MachineRow; group?: string }) {
  const join = (...parts: unknown[]): string => parts.filter(Boolean).join(" · ");
  const address = row.addresses.split(" ")[0];
  const details = reasonOf(row) || join(address, row.talos && `v${row.talos}`);
  const isTip = group !== undefined;
  return (
    <div className={`machine-card ${row.state}`} title={isTip ? undefined : visible(details)}>
      <strong>
        <Text value={row.name} />
      </strong>
      <span className="muted">
        <StateBadge row={row} />{" "}
        <Text value={join(" ", group, row.role, row.isLocked && "locked")} />
      </span>
      <span className="muted">
        <Text value={details} />
      </span>
    </div>
  );
}

function Frame(
  { tile, needy, noun, onGroup }: {
    tile: Tile;
    /** How many of its machines require action. */
    needy: number;
    noun: string;
    onGroup(name: string): void;
  },
) {
  const { names, names: [name = ""], members, rest } = tile;
  return (
    <div className="map-tile" style={place(tile)}>
      {names.length > 1
        ? (
          <strong>
            {count(names.length, noun === "cluster" ? noun : "group")}, one block each
          </strong>
        )
        : (
          <button type="button" tabIndex={-1} title="Show only these" onClick={() => onGroup(name)}>
            <Text value={name || `No ${noun}`} />
          </button>
        )}
      <span className="muted">
        {formatNumber(members.length)}
        {rest > 0 && `, unhealthy first; ${formatNumber(rest)} not drawn`}
      </span>
      {needy > 0 && <Badge tone="attention">{formatNumber(needy)}</Badge>}
    </div>
  );
}
