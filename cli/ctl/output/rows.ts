// SPDX-License-Identifier: AGPL-3.0-or-later

/** Prints lists whose rows combine several resources, in any output format. @module */

import { isColorTerminal, writeOutput } from "../../output_write.ts";
import { type Format, isData } from "./formats.ts";
import { formatData, timeOrNull } from "./print.ts";
import { createTable } from "./table.ts";

type Labels = Readonly<Record<string, string>>;
type Value = string | number | boolean | readonly string[] | Labels;

/** One line of a list, by column. */
export type Row = Readonly<Record<string, Value>>;

/** Prints rows, in which `name` prints the column `key`. */
export function printRows<R extends Row>(
  rows: readonly R[],
  format: Format,
  { key, wide, dataOnly = [], empty }: {
    readonly key: keyof R;
    /** The columns that only a wide table has. */
    readonly wide: readonly (keyof R)[];
    /** The fields that no table has. */
    readonly dataOnly?: readonly (keyof R)[];
    readonly empty: string;
  },
): void {
  if (isData(format)) return writeOutput(formatData(format, rows));
  if (format === "name") return writeOutput(rows.map((row) => `${row[key]}\n`).join(""));
  if (rows[0] === undefined) return console.error(empty);
  const columns = Object.keys(rows[0])
    .filter((name) => !dataOnly.includes(name) && (format === "wide" || !wide.includes(name)));
  const table = createTable(columns, { bold: isColorTerminal() });
  writeOutput(table.render(rows.map((row) => columns.map((name) => cellOf(row[name] ?? "")))));
}

/** Formats a time to the second; empty for 0. */
export function timeOf(ms: number): string {
  return timeOrNull(ms) ?? "";
}

/** Labels as sorted `key=value` words. A label without a value is only its key. */
export function labelWords(labels: Labels): string[] {
  return Object.entries(labels).map(([key, value]) => `${key}${value && `=${value}`}`).sort();
}

function cellOf(value: Value): string {
  if (typeof value === "boolean") return value ? "yes" : "no";
  if (Array.isArray(value)) return value.join() || "-";
  return (typeof value === "object" ? labelWords(value as Labels).join() : String(value)) || "-";
}
