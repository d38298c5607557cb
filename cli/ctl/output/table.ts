// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Text tables whose columns stay aligned while more rows are streamed.
 *
 * @module
 */

import { oneLine } from "../../../lib/base/words.ts";
import { terminalCode } from "../../output_write.ts";

/** Writes rows under a header; later batches keep the widths of earlier ones. */
export interface Table {
  /** Renders a batch of rows. The first batch includes the header. */
  render(rows: readonly (readonly string[])[]): string;
}

/** Cells are truncated to this width, so that one long value does not push the others off the screen. */
const MAX_WIDTH = 60;

// Zero-width and wide characters are not measured: they only affect alignment, and resource names
// contain neither.
function cell(text: string): string {
  const line = oneLine(text);
  return line.length > MAX_WIDTH ? `${line.slice(0, MAX_WIDTH - 1)}…` : line;
}

/** Creates a table. The last column and the column at the index `inFull` are never truncated. */
export function createTable(
  columns: readonly string[],
  { bold, inFull }: { readonly bold: boolean; readonly inFull?: number },
): Table {
  const widths = columns.map((name) => name.length);
  let headed = false;
  const line = (cells: readonly string[]): string =>
    cells.map((text, index) =>
      index === cells.length - 1 ? text : text.padEnd((widths[index] ?? 0) + 3)
    ).join("").trimEnd();
  return {
    render(rows) {
      const cells = rows.map((row) =>
        row.map((text, index) =>
          index === columns.length - 1 || index === inFull ? oneLine(text) : cell(text)
        )
      );
      for (const row of cells) {
        for (const [index, text] of row.entries()) {
          widths[index] = Math.max(widths[index] ?? 0, text.length);
        }
      }
      const lines = cells.map(line);
      if (!headed) {
        headed = true;
        const head = line(columns.map((name) => name.toUpperCase()));
        lines.unshift(bold ? terminalCode("\x1b[1m") + head + terminalCode("\x1b[0m") : head);
      }
      return lines.map((text) => `${text}\n`).join("");
    },
  };
}
