// SPDX-License-Identifier: AGPL-3.0-or-later

/** Escapes untrusted text for the page, for shell commands and for CSV files. @module */

import { visible } from "../../../lib/base/control_characters.ts";

export { visible };
export { ctl, shellWord } from "../../../lib/base/shell.ts";

/** Formats RFC 4180 CSV, escaping cells that a spreadsheet would run as formulas. */
export function csv(rows: readonly (readonly string[])[]): string {
  const cell = (text: string): string =>
    `"${visible(text).replace(/^\s*[=+@-]/, "'$&").replaceAll('"', '""')}"`;
  return rows.map((row) => `${row.map(cell).join(",")}\r\n`).join("");
}
