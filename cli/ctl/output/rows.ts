// SPDX-License-Identifier: AGPL-3.0-or-later

/** Prints lists whose rows combine several resources, in any output format. @module */

import { writeYaml } from "../../../lang/yaml/write.ts";
import { isColorTerminal, writeOutput } from "../../output_write.ts";
import type { Format } from "../resource/output.ts";
import { createTable } from "./table.ts";

type Value = string | number | boolean | readonly string[];

/** Prints a value as JSON or YAML. For other formats, it prints nothing and returns false. */
export function printDocument(value: Parameters<typeof writeYaml>[0], format: Format): boolean {
  if (format === "json") writeOutput(`${JSON.stringify(value, undefined, 2)}\n`);
  if (format === "yaml") writeOutput(writeYaml(value));
  return format === "json" || format === "yaml";
}

/** Prints rows; a table leaves out the columns in `wide`, and `name` prints the column `key`. */
export function printRows<R extends Readonly<Record<string, Value>>>(
  rows: readonly R[],
  format: Format,
  { key, wide, empty }: {
    readonly key: keyof R;
    readonly wide: readonly (keyof R)[];
    readonly empty: string;
  },
): void {
  if (printDocument(rows, format)) return;
  if (format === "name") return writeOutput(rows.map((row) => `${row[key]}\n`).join(""));
  if (rows[0] === undefined) return console.error(empty);
  const columns = Object.keys(rows[0]).filter((name) => format === "wide" || !wide.includes(name));
  const table = createTable(columns, { bold: isColorTerminal() });
  writeOutput(table.render(rows.map((row) => columns.map((name) => cellOf(row[name] ?? "")))));
}

/** Formats a time to the second; empty for 0. */
export function timeOf(ms: number): string {
  return ms === 0 ? "" : new Date(ms).toISOString().replace(/\.\d+/, "");
}

function cellOf(value: Value): string {
  if (typeof value === "boolean") return value ? "yes" : "no";
  return String(value) || "-";
}
