// SPDX-License-Identifier: AGPL-3.0-or-later

/** Escapes the characters with which untrusted text could control a terminal or hide text. @module */

/** Control characters, and characters that have no width or change the direction of text. */
export const INVISIBLE = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;

function hex(code: number, digits: number): string {
  return code.toString(16).padStart(digits, "0");
}

/** Replaces invisible characters with escapes such as `\u001b`; `lines` keeps newlines and tabs. */
export function visible(text: string, { lines = false } = {}): string {
  return (lines ? text.replaceAll("\r\n", "\n") : text).replace(INVISIBLE, (character) => {
    if (character === "\n") return lines ? character : "\\n";
    if (character === "\t") return lines ? character : "\\t";
    const code = character.codePointAt(0) ?? 0;
    return code > 0xffff ? `\\U${hex(code, 8)}` : `\\u${hex(code, 4)}`;
  });
}

/** Replaces the characters that reverse or reorder the text after them. */
export function escapeDirections(text: string): string {
  return text.replace(/[\u202a-\u202e\u2066-\u2069]/g, (character) => visible(character));
}

/**
 * Replaces the characters that a terminal would obey with escapes such as `\u001b`. Line breaks and
 * tabs stay. JSON and YAML keep their meaning, because their writers put these characters only into
 * double-quoted strings, where the escape is valid.
 */
export function escapeControls(text: string): string {
  return text.replace(
    /(?!\r\n)[^\P{Cc}\n\t]/gu,
    (character) => `\\u${hex(character.charCodeAt(0), 4)}`,
  );
}
