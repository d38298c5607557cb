// SPDX-License-Identifier: AGPL-3.0-or-later

/** Texts of others stay text: on the page, in a terminal and in a spreadsheet. @module */

/** What takes no room, or changes how its neighbours are read. */
const UNSEEN = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;

function hex(code: number, digits: number): string {
  return code.toString(16).padStart(digits, "0");
}

/** Spells out control and direction characters, as YAML does; `lines` keeps breaks and tabs. */
export function visible(text: string, { lines = false } = {}): string {
  return (lines ? text.replaceAll("\r\n", "\n") : text).replace(UNSEEN, (sign) => {
    if (sign === "\n") return lines ? sign : "\\n";
    if (sign === "\t") return lines ? sign : "\\t";
    const code = sign.codePointAt(0) ?? 0;
    return code > 0xffff ? `\\U${hex(code, 8)}` : `\\u${hex(code, 4)}`;
  });
}

/** One word for bash or zsh that stands for exactly this text. */
export function shellWord(text: string): string {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(text)) return text;
  if (visible(text) === text) return `'${text.replaceAll("'", "'\\''")}'`;
  const spelled = text.replace(/[\\']/g, "\\$&").replace(
    UNSEEN,
    (sign) => Array.from(new TextEncoder().encode(sign), (byte) => `\\x${hex(byte, 2)}`).join(""),
  );
  return `$'${spelled}'`;
}

/** A command line of `batuta ctl`. */
export function ctl(...words: readonly string[]): string {
  return ["batuta", "ctl", ...words].map(shellWord).join(" ");
}

/** CSV by RFC 4180, in which no cell is a formula. */
export function csv(rows: readonly (readonly string[])[]): string {
  const cell = (text: string): string =>
    `"${visible(text).replace(/^\s*[=+@-]/, "'$&").replaceAll('"', '""')}"`;
  return rows.map((row) => `${row.map(cell).join(",")}\r\n`).join("");
}
