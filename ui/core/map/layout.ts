// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes the position of each machine on the fleet map.
 *
 * Positions depend on names and groups, not on states, so machines do not move when their state
 * changes. Only a group that is larger than the screen is sorted by severity.
 *
 * @module
 */

import type { MachineRow } from "../fleet/row.ts";
import { weightOf } from "../fleet/summary.ts";
import { compareNames, sortedBy } from "../text/order.ts";

/** A rectangle in CSS pixels. */
export interface Box {
  readonly x: number;
  readonly y: number;
  readonly width: number;
  readonly height: number;
}

/** The rectangle of one machine. */
export interface Cell extends Box {
  /** The machine's index in the rows. */
  readonly index: number;
}

/** A titled frame around one group, or around all small groups when there are too many. */
export interface Tile extends Box {
  readonly names: readonly string[];
  readonly members: readonly number[];
  /** The number of members that are not drawn. */
  readonly rest: number;
}

/** The whole map. */
export interface Layout {
  readonly tiles: readonly Tile[];
  readonly cells: readonly Cell[];
  readonly height: number;
  /** A small fleet is drawn as cards with machine names. */
  readonly hasCards: boolean;
}

type Group = [name: string, members: number[]];

const [PAD, HEAD, GAP] = [10, 36, 12];
const MAX_CARDS = 50;
const [CARD_WIDTH, CARD_HEIGHT] = [156, 74];
const MAX_CARD_WIDTH = 320;
const MIN_TILE_WIDTH = 168;
const MAX_TILES = 60;
/** With more than `MAX_TILES` groups, only this many of the largest get their own tile. */
const MAX_LARGE_TILES = 18;
const [BLOCK_LINES, BLOCK_GAP] = [3, 4];

/** Packs groups into lines from the left, and stretches each line to the full width. */
function packLines(
  groups: readonly Group[],
  width: number,
  preferredWidth: (size: number) => number,
) {
  const packedLines: { group: Group; x: number; width: number }[][] = [];
  let used = Infinity;
  for (const group of groups) {
    const wanted = Math.min(width, preferredWidth(group[1].length));
    if (used + wanted > width) {
      packedLines.push([]);
      used = 0;
    }
    packedLines.at(-1)?.push({ group, x: used, width: wanted });
    used += wanted + GAP;
  }
  return packedLines.map((packedLine) => {
    const scale = (width + GAP) / packedLine.reduce((sum, one) => sum + one.width + GAP, 0);
    return packedLine.map((one) => {
      const x = Math.round(one.x * scale);
      return { ...one, x, width: Math.round((one.x + one.width + GAP) * scale) - x - GAP };
    });
  });
}

/** Packs small groups into one tile, as blocks that wrap like words in a paragraph. */
function packBlocks(
  groups: readonly Group[],
  top: number,
  width: number,
  pitch: number,
  cells: Cell[],
): Tile {
  const line = BLOCK_LINES * pitch + BLOCK_GAP;
  let [x, y] = [PAD, top + HEAD];
  for (const [, members] of groups) {
    members.forEach((index, at) => {
      const columns = at === 0 ? Math.ceil(members.length / BLOCK_LINES) : 1;
      if (at % BLOCK_LINES === 0 && x > PAD && x + columns * pitch > width - PAD) {
        [x, y] = [PAD, y + line];
      }
      cells.push({ index, x, y: y + at % BLOCK_LINES * pitch, width: pitch, height: pitch });
      if ((at + 1) % BLOCK_LINES === 0 || at === members.length - 1) x += pitch;
    });
    x += BLOCK_GAP;
  }
  const [names, members] = [groups.map(([name]) => name), groups.flatMap(([, all]) => all)];
  return { names, members, rest: 0, x: 0, y: top, width, height: y + line - BLOCK_GAP + PAD - top };
}

/** A few cards grow to fill their line, which leaves room for long host names. */
function cardColumns(width: number, cards: number): number {
  const wanted = Math.max(cards, Math.ceil(width / MAX_CARD_WIDTH));
  return Math.max(1, Math.min(wanted, Math.floor(width / CARD_WIDTH)));
}

/** Lays out rows in their order, in groups sorted by name. The unnamed group comes last. */
export function layOut(
  rows: readonly MachineRow[],
  groupOf: (row: MachineRow) => string,
  screen: Pick<Box, "width" | "height">,
): Layout {
  const names = rows.map(groupOf);
  const groups = [...Map.groupBy(rows.keys(), (at) => names[at] ?? "")]
    .sort(([a], [b]) => Number(a === "") - Number(b === "") || compareNames(a, b));
  const sizes = groups.map(([, members]) => members.length).sort((a, b) => b - a);
  const small = groups.length > MAX_TILES
    ? Math.max(sizes[MAX_LARGE_TILES] ?? 0, rows.length / 100)
    : 0;
  const { own = [], shared } = Object.groupBy(
    groups,
    ([name, { length }]) => length > small || name === "" ? "own" : "shared",
  );
  const hasCards = rows.length <= MAX_CARDS;
  const pitch = Math.max(
    8,
    Math.min(20, Math.floor(Math.sqrt(screen.width * screen.height * 0.45 / rows.length))),
  );
  const lines = Math.max(2, Math.min(14, Math.ceil(rows.length / 150)));
  const preferredWidth = (size: number): number =>
    Math.max(
      MIN_TILE_WIDTH,
      2 * PAD + (hasCards ? size * CARD_WIDTH : Math.ceil(size / lines) * pitch),
    );
  const tiles: Tile[] = [];
  const cells: Cell[] = [];
  let y = 0;
  for (const packedLine of packLines(own, screen.width, preferredWidth)) {
    let height = 0;
    const placed = packedLine.map(({ group: [name, members], x, width }) => {
      const inner = width - 2 * PAD;
      const columns = hasCards
        ? cardColumns(inner, members.length)
        : Math.max(1, Math.floor(inner / pitch));
      const size = hasCards
        ? { width: Math.floor(inner / columns), height: CARD_HEIGHT }
        : { width: pitch, height: pitch };
      const most = hasCards ? Infinity : columns * Math.ceil(screen.height / pitch);
      const drawn = members.length <= most
        ? members
        : sortedBy(members, (at) => rows[at] ? weightOf(rows[at]) : 0).slice(0, most);
      drawn.forEach((index, at) =>
        cells.push({
          index,
          x: x + PAD + at % columns * size.width,
          y: y + HEAD + Math.floor(at / columns) * size.height,
          width: size.width,
          height: size.height,
        })
      );
      height = Math.max(height, HEAD + Math.ceil(drawn.length / columns) * size.height + PAD);
      return { names: [name], members, rest: members.length - drawn.length, x, y, width };
    });
    tiles.push(...placed.map((tile) => ({ ...tile, height })));
    y += height + GAP;
  }
  if (shared) tiles.push(packBlocks(shared, y, screen.width, pitch, cells));
  return {
    tiles,
    cells,
    hasCards,
    height: Math.max(0, ...tiles.map((tile) => tile.y + tile.height)),
  };
}

/** Whether two boxes share any area. */
export function overlaps(a: Box, b: Box): boolean {
  return a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height;
}

const WAYS: Readonly<Record<string, readonly [number, number]>> = {
  ArrowLeft: [-1, 0],
  ArrowRight: [1, 0],
  ArrowUp: [0, -1],
  ArrowDown: [0, 1],
};

/** Returns the nearest cell in the direction of an arrow key, preferring a straight line. */
export function stepFrom(cells: readonly Cell[], key: string, at: number): number | undefined {
  const [way, from] = [WAYS[key], cells[at]];
  if (way === undefined || from === undefined) return way && 0;
  let [best, least] = [at, Infinity];
  for (const [to, cell] of cells.entries()) {
    const [dx, dy] = [cell.x - from.x, cell.y - from.y];
    const ahead = dx * way[0] + dy * way[1];
    const cost = ahead + Math.abs(dx * way[1] + 20 * dy * way[0]);
    if (ahead > 0 && cost < least) [best, least] = [to, cost];
  }
  return best;
}
