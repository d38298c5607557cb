// SPDX-License-Identifier: AGPL-3.0-or-later

/** Quotes and unquotes string literals in Go syntax. @module */

import { bytesOf, textOf } from "./values.ts";

const SHORT: Readonly<Record<string, number>> = {
  a: 7,
  b: 8,
  t: 9,
  n: 10,
  v: 11,
  f: 12,
  r: 13,
  "\\": 92,
};

const NAMED: ReadonlyMap<string, string> = new Map(
  Object.entries(SHORT).map(([name, code]) => [String.fromCharCode(code), `\\${name}`]),
);

const ESCAPE =
  /\\(?:x([0-9a-fA-F]{2})|([0-7]{3})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|([abtnvfr\\'"]))|\\/g;

/** Decodes the content of a quoted literal; `undefined` if it has an invalid escape sequence. */
export function unquote(inner: string, quote: '"' | "'"): string | undefined {
  const parts: Uint8Array[] = [];
  let end = 0;
  for (const match of inner.matchAll(ESCAPE)) {
    const [whole, hex, octal, short, long, name] = match;
    parts.push(bytesOf(inner.slice(end, match.index)));
    end = match.index + whole.length;
    const byte = hex !== undefined ? parseInt(hex, 16) : octal && parseInt(octal, 8);
    if (typeof byte === "number") {
      if (byte > 255) return undefined;
      // A single byte, which may be only part of a UTF-8 character.
      parts.push(Uint8Array.of(byte));
      continue;
    }
    const code = escapedCode(short ?? long, name, quote);
    if (code === undefined) return undefined;
    parts.push(bytesOf(String.fromCodePoint(code)));
  }
  parts.push(bytesOf(inner.slice(end)));
  const bytes = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return textOf(bytes);
}

function escapedCode(
  hex: string | undefined,
  name: string | undefined,
  quote: '"' | "'",
): number | undefined {
  if (hex !== undefined) {
    const code = parseInt(hex, 16);
    return code > 0x10ffff || (code >= 0xd800 && code < 0xe000) ? undefined : code;
  }
  if (name === "'" || name === '"') return name === quote ? name.charCodeAt(0) : undefined;
  return name === undefined ? undefined : SHORT[name];
}

const PRINTABLE = /^[ \p{L}\p{M}\p{N}\p{P}\p{S}]$/u;

/** Quotes a string and escapes all non-printable characters. */
export function quote(text: string, mark: '"' | "'" = '"', asciiOnly = false): string {
  const escaped = Array.from(text, (character) => {
    if (character === mark) return `\\${mark}`;
    const named = NAMED.get(character);
    if (named !== undefined) return named;
    const code = character.codePointAt(0) ?? 0;
    if (PRINTABLE.test(character) && !(asciiOnly && code > 126)) return character;
    if (code < 0x20 || code === 0x7f) return `\\x${hex(code, 2)}`;
    return code < 0x10000 ? `\\u${hex(code, 4)}` : `\\U${hex(code, 8)}`;
  });
  return `${mark}${escaped.join("")}${mark}`;
}

function hex(code: number, digits: number): string {
  return code.toString(16).padStart(digits, "0");
}
