// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Draws the cells of the fleet map on a canvas. Updates redraw only the cells that changed.
 *
 * @module
 */

import { type MachineRow, type MachineState, STATES_BY_SEVERITY } from "../fleet/row.ts";
import type { Cell } from "./layout.ts";

/** Draws on one canvas, for one size and theme. `rows` are in the order of the cells. */
export interface Painter {
  paint(cells: readonly Cell[], rows: readonly MachineRow[], selected: ReadonlySet<string>): void;
  stop(): void;
}

type Pen = CanvasRenderingContext2D;

/** The contents of a canvas. */
interface Picture {
  readonly cells: readonly Cell[];
  readonly rows: readonly MachineRow[];
  readonly selected: ReadonlySet<string>;
}

const BLANK: Picture = { cells: [], rows: [], selected: new Set() };
const FLASH_MS = 1_000;
/** Mobile browsers reject a larger canvas. */
const MAX_PIXELS = 16_000_000;

/** Each state has its own shape, for users who cannot distinguish the colors. */
function drawShape(pen: Pen, state: MachineState, x: number, y: number, size: number): void {
  if (state === "running") return pen.fillRect(x, y, size, size);
  const half = size / 2;
  const line = pen.lineWidth = Math.max(1, Math.round(size / (state === "changing" ? 5 : 6)));
  pen.beginPath();
  if (state === "attention") {
    for (const [dx, dy] of [[0.5, 0], [1, 1], [0, 1]] as const) {
      pen.lineTo(x + dx * size, y + dy * size);
    }
  } else if (state === "changing") pen.rect(x + line / 2, y + line / 2, size - line, size - line);
  else pen.arc(x + half, y + half, state === "free" ? size / 4 : half - line / 2, 0, 2 * Math.PI);
  if (state === "attention" || state === "free") pen.fill();
  else pen.stroke();
}

/** Whether all cells that are drawn keep their positions. */
function isInPlace(drawn: readonly Cell[], cells: readonly Cell[]): boolean {
  return drawn === cells ||
    drawn.every(({ x, y, width }, at) =>
      x === cells[at]?.x && y === cells[at].y && width === cells[at].width
    );
}

/** Creates a painter that owns the canvas. */
export function createPainter(canvas: HTMLCanvasElement, width: number, height: number): Painter {
  const scale = Math.min(devicePixelRatio, Math.sqrt(MAX_PIXELS / (width * height)));
  const px = (length: number): number => Math.round(length * scale);
  [canvas.width, canvas.height] = [px(width), px(height)];
  const pen = canvas.getContext("2d");
  const colours = Object.fromEntries([...STATES_BY_SEVERITY, "accent"].map((token) => {
    canvas.style.color = `var(--${token})`;
    return [token, getComputedStyle(canvas).color];
  }));
  const flashMs = matchMedia("(prefers-reduced-motion)").matches ? 0 : FLASH_MS;
  let drawn = BLANK;
  /** When each highlighted cell returns to normal, by its index. */
  const flashing = new Map<number, number>();
  let timer: ReturnType<typeof setTimeout> | undefined;
  // Setting a color costs more than drawing a cell.
  let lastColour = "";
  const draw = (pen: Pen, at: number, isOverOld: boolean): void => {
    const cell = drawn.cells[at];
    const row = drawn.rows[at];
    if (cell === undefined || row === undefined) return;
    const x = px(cell.x);
    const y = px(cell.y);
    const whole = Math.floor(cell.width * scale);
    const size = whole - px(Math.floor(cell.width / 6));
    const isSelected = drawn.selected.size > 0 && drawn.selected.has(row.id);
    const colour = colours[isSelected ? "accent" : row.state] ?? "";
    if (colour !== lastColour) pen.fillStyle = pen.strokeStyle = lastColour = colour;
    if (isOverOld) pen.clearRect(x, y, whole, whole);
    if (isSelected || flashing.has(at)) {
      pen.globalAlpha = 0.35;
      pen.fillRect(x, y, size, size);
    }
    pen.globalAlpha = row.state === "running" && !isSelected ? 0.34 : 1;
    drawShape(pen, row.state, x, y, size);
  };
  const paint: Painter["paint"] = (cells, rows, selected) => {
    clearTimeout(timer);
    if (pen === null) return;
    const before = isInPlace(drawn.cells, cells) ? drawn : BLANK;
    if (before !== drawn) {
      pen.clearRect(0, 0, canvas.width, canvas.height);
      flashing.clear();
    }
    drawn = { cells, rows, selected };
    const nowMs = performance.now();
    for (const [at, untilMs] of flashing) {
      if (untilMs <= nowMs && flashing.delete(at)) draw(pen, at, true);
    }
    for (let at = 0; at < rows.length; at++) {
      const was = before.rows[at];
      const row = rows[at];
      if (was === row && before.selected === selected || row === undefined) continue;
      if (was?.id === row.id) {
        if (was.state !== row.state && flashMs > 0) flashing.set(at, nowMs + flashMs);
        if (was.state === row.state && before.selected.has(row.id) === selected.has(row.id)) {
          continue;
        }
      }
      draw(pen, at, was !== undefined);
    }
    if (flashing.size > 0) timer = setTimeout(() => paint(cells, rows, selected), FLASH_MS / 2);
  };
  return { paint, stop: () => clearTimeout(timer) };
}
