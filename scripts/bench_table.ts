// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The table of figures in `docs/performance.md`: what a run has measured takes the place of the rows of
 * the same parts, and all other rows stay.
 *
 * @module
 */

/** One figure of a benchmark, with that of a peer where one was measured right beside it. */
export interface Figure {
  readonly name: string;
  readonly value: number;
  readonly unit: string;
  readonly peer?: string;
  readonly peerValue?: number;
}

/** A figure with the part that it comes from. */
export interface PartFigure extends Figure {
  readonly part: string;
}

const BEGIN = "<!-- figures: written by `deno task bench` -->";
const END = "<!-- end of the figures -->";
const HEADER = ["Part", "Figure", "Batuta", "Peer", "Ratio"];

/** Reads a line of a benchmark's output; `undefined` when it is no figure. */
export function parseFigure(line: string): Figure | undefined {
  if (!line.startsWith("{")) return undefined;
  try {
    const { name, value, unit, peer, peerValue } = JSON.parse(line);
    if (typeof name !== "string" || typeof value !== "number" || typeof unit !== "string") {
      return undefined;
    }
    const isCompared = typeof peer === "string" && typeof peerValue === "number";
    return { name, value, unit, ...isCompared && { peer, peerValue } };
  } catch {
    return undefined;
  }
}

/** Writes a value with three significant digits, and thousands with commas. */
export function formatValue(value: number): string {
  const exact = Number(value.toPrecision(3));
  if (Math.abs(exact) >= 100) return exact.toLocaleString("en-US");
  return value.toPrecision(3).replace(/\.?0+$/, "") || "0";
}

function withUnit(value: number, unit: string): string {
  return `${formatValue(value)}${/^[/%×]/.test(unit) ? "" : " "}${unit}`.trimEnd();
}

/** The cells of a row. */
function cellsOf({ part, name, value, unit, peer, peerValue }: PartFigure): string[] {
  const isCompared = peer !== undefined && peerValue !== undefined;
  return [
    part,
    name,
    withUnit(value, unit),
    isCompared ? `${withUnit(peerValue, unit)}, ${peer}` : "",
    isCompared && peerValue !== 0 ? (value / peerValue).toPrecision(2) : "",
  ];
}

function rowOf(cells: readonly string[]): string {
  return `| ${cells.join(" | ")} |`;
}

/** Renders figures as a table of Markdown. */
export function renderTable(rows: readonly (readonly string[])[]): string {
  const rule = ["---", "---", "--:", "--:", "--:"];
  return [HEADER, rule, ...rows].map(rowOf).join("\n");
}

/** Renders figures alone. */
export function renderFigures(figures: readonly PartFigure[]): string {
  return renderTable(figures.map(cellsOf));
}

/** The rows of a table between the marks, without its head. */
function rowsOf(table: string): string[][] {
  return table.split("\n").filter((line) => line.startsWith("|")).slice(2)
    .map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()));
}

/** What each part was measured on, from the list below the table. */
function machinesOf(table: string): Map<string, string> {
  const items = table.replace(/\s+/g, " ").matchAll(/- Measured on (.+?): ((?:`\w+`(?:, )?)+)\./g);
  return new Map(
    items.flatMap(([, machine = "", parts = ""]) =>
      parts.split(", ").map((part) => [part.slice(1, -1), machine] as const)
    ),
  );
}

/**
 * Puts figures into the page, which says of each part what it was measured on.
 *
 * @throws Error when the page has no place for them.
 */
export function updatePage(page: string, figures: readonly PartFigure[], machine: string): string {
  const from = page.indexOf(BEGIN);
  const to = page.indexOf(END);
  if (from < 0 || to < from) throw new Error(`The page has no "${BEGIN}" … "${END}"`);
  const before = page.slice(from + BEGIN.length, to);
  const measured = new Set(figures.map(({ part }) => part));
  const kept = rowsOf(before).filter(([part = ""]) => !measured.has(part));
  const rows = [...kept, ...figures.map(cellsOf)]
    .toSorted(([a = ""], [b = ""]) => a < b ? -1 : a > b ? 1 : 0);
  const machines = machinesOf(before);
  for (const part of measured) machines.set(part, machine);
  const list = Array.from(
    Map.groupBy([...machines.keys()].sort(), (part) => machines.get(part)),
    ([each, parts]) => `- Measured on ${each}: \`${parts.join("`, `")}\`.`,
  );
  const text = `${BEGIN}\n\n${renderTable(rows)}\n\n${list.join("\n")}\n\n`;
  return page.slice(0, from) + text + page.slice(to);
}
