// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads plain and quoted scalars of YAML, which may go on over several lines: a single line break
 * becomes a space, further ones stay.
 *
 * @module
 */

import { type Cursor, isBlank } from "./cursor.ts";

const [LF, SPACE, TAB, HASH, COLON] = [0x0a, 0x20, 0x09, 0x23, 0x3a];

/** Whether a character ends a plain scalar inside brackets: one of `,[]{}`. */
function isFlowIndicator(code: number): boolean {
  return code === 0x2c || code === 0x5b || code === 0x5d || code === 0x7b || code === 0x7d;
}

/** The context in which a plain scalar appears. */
export type PlainContext =
  /** Inside brackets, over any number of lines. */
  | { readonly kind: "flow" }
  /** A value of a block, over lines that are indented by more than `parent`. */
  | { readonly kind: "block"; readonly parent: number }
  /** On one line, because a colon has to follow. */
  | { readonly kind: "key" };

/** Reads a plain scalar. The cursor must be at its first character. */
export function readPlain(cursor: Cursor, context: PlainContext): string {
  cursor.checkOddSpace();
  const { source } = cursor;
  const isFlow = context.kind === "flow";
  let end = endOfPlainLine(source, cursor.at, isFlow);
  let text = source.slice(cursor.at, end);
  const more: string[] = [];
  while (context.kind !== "key") {
    const next = nextPlainLine(source, end, context);
    if (next === undefined) break;
    cursor.lineStart = next.lineStart;
    end = endOfPlainLine(source, next.start, isFlow);
    more.push(next.breaks === 1 ? " " : "\n".repeat(next.breaks - 1));
    more.push(source.slice(next.start, end));
  }
  if (more.length > 0) text += more.join("");
  cursor.at = end;
  return text;
}

/** The offset at which a plain scalar ends on this line, excluding trailing whitespace. */
function endOfPlainLine(source: string, start: number, isFlow: boolean): number {
  let end = start;
  for (let at = start; at < source.length; at++) {
    const code = source.charCodeAt(at);
    if (code === LF) break;
    if (code === SPACE || code === TAB) continue;
    if (code === HASH && at > start && isBlank(source.charCodeAt(at - 1))) break;
    if (code === COLON) {
      const next = source.charCodeAt(at + 1);
      if (isBlank(next) || (isFlow && isFlowIndicator(source.charCodeAt(at + 1)))) break;
    } else if (isFlow && isFlowIndicator(code)) break;
    end = at + 1;
  }
  return end;
}

/** Finds the continuation line of a plain scalar; `undefined` if the scalar ends. */
function nextPlainLine(
  source: string,
  end: number,
  context: Exclude<PlainContext, { readonly kind: "key" }>,
): { readonly start: number; readonly lineStart: number; readonly breaks: number } | undefined {
  let at = end;
  let lineStart = -1;
  let breaks = 0;
  for (;; at++) {
    const code = source.charCodeAt(at);
    if (code === LF) {
      breaks++;
      lineStart = at + 1;
    } else if (code !== SPACE && code !== TAB) break;
  }
  if (breaks === 0 || at >= source.length || source.charCodeAt(at) === HASH) return undefined;
  if (context.kind === "block" && at - lineStart <= context.parent) return undefined;
  if (at === lineStart && /^(?:---|\.\.\.)(?:\s|$)/.test(source.slice(at, at + 4))) {
    return undefined;
  }
  // A bracket, comma or colon at the start of a line belongs to the enclosing collection.
  const code = source.charCodeAt(at);
  if (context.kind === "flow" && isFlowIndicator(code)) return undefined;
  if (code === COLON && isBlank(source.charCodeAt(at + 1))) return undefined;
  return { start: at, lineStart, breaks };
}

/** Reads a single- or double-quoted scalar. The cursor must be at the opening quote. */
export function readQuoted(cursor: Cursor): string {
  const isSingle = cursor.source.charAt(cursor.at) === "'";
  const end = isSingle ? endOfSingle(cursor) : endOfDouble(cursor);
  const raw = cursor.source.slice(cursor.at + 1, end);
  const hasBreaks = raw.includes("\n");
  if (hasBreaks && /\n(?:---|\.\.\.)(?:\s|$)/.test(raw)) {
    throw cursor.error("a quote is never closed");
  }
  const text = isSingle
    ? (hasBreaks ? foldLines(raw) : raw).replaceAll("''", "'")
    : raw.includes("\\")
    ? unescape(cursor, raw)
    : hasBreaks
    ? foldLines(raw)
    : raw;
  cursor.moveTo(end + 1);
  return text;
}

function endOfSingle(cursor: Cursor): number {
  let end = cursor.source.indexOf("'", cursor.at + 1);
  while (end !== -1 && cursor.source.charAt(end + 1) === "'") {
    end = cursor.source.indexOf("'", end + 2);
  }
  if (end === -1) throw cursor.error("a quote is never closed");
  return end;
}

function endOfDouble(cursor: Cursor): number {
  const { source } = cursor;
  for (let at = cursor.at + 1; at < source.length; at++) {
    const char = source.charAt(at);
    if (char === "\\") at++;
    else if (char === '"') return at;
  }
  throw cursor.error("a quote is never closed");
}

/** Folds a quoted scalar: trims whitespace around line breaks, and turns one break into a space. */
function foldLines(raw: string): string {
  const lines = raw.split("\n");
  const out: string[] = [];
  let breaks = 0;
  for (const [i, line] of lines.entries()) {
    if (i > 0) breaks++;
    const start = i === 0 ? 0 : firstText(line);
    const end = i === lines.length - 1 ? line.length : lastText(line);
    // Blank lines in the middle count as breaks only.
    if (start >= end && i > 0 && i < lines.length - 1) continue;
    if (i > 0) out.push(breaks === 1 ? " " : "\n".repeat(breaks - 1));
    breaks = 0;
    out.push(line.slice(start, Math.max(start, end)));
  }
  return out.join("");
}

function firstText(line: string, from = 0): number {
  let at = from;
  while (line.charCodeAt(at) === SPACE || line.charCodeAt(at) === TAB) at++;
  return at;
}

function lastText(line: string): number {
  let at = line.length;
  while (line.charCodeAt(at - 1) === SPACE || line.charCodeAt(at - 1) === TAB) at--;
  return at;
}

const ESCAPES: Readonly<Record<string, string>> = {
  "0": "\0",
  a: "\x07",
  b: "\b",
  t: "\t",
  "\t": "\t",
  n: "\n",
  v: "\v",
  f: "\f",
  r: "\r",
  e: "\x1b",
  " ": " ",
  '"': '"',
  "/": "/",
  "\\": "\\",
  N: "\u0085",
  _: "\u00a0",
  L: "\u2028",
  P: "\u2029",
};

/** The number of hexadecimal digits of each numeric escape. */
const NUMBERED: Readonly<Record<string, number>> = { x: 2, u: 4, U: 8 };

function unescape(cursor: Cursor, raw: string): string {
  const out: string[] = [];
  let plain = 0;
  // Each piece between two escapes is folded separately, so escaped whitespace is kept.
  for (let at = raw.indexOf("\\"); at !== -1; at = raw.indexOf("\\", plain)) {
    out.push(foldPiece(raw, plain, at));
    const char = raw.charAt(at + 1);
    const digits = NUMBERED[char];
    if (char === "\n") {
      // An escaped line break is dropped, but blank lines after it are kept.
      for (plain = firstText(raw, at + 2); raw.charCodeAt(plain) === LF;) {
        out.push("\n");
        plain = firstText(raw, plain + 1);
      }
    } else if (digits !== undefined) {
      const hex = raw.slice(at + 2, at + 2 + digits);
      const code = /^[0-9a-fA-F]+$/.test(hex) && hex.length === digits ? parseInt(hex, 16) : -1;
      if (code < 0 || code > 0x10ffff) throw unknownEscape(cursor, at);
      out.push(digits === 4 ? String.fromCharCode(code) : String.fromCodePoint(code));
      plain = at + 2 + digits;
    } else {
      const text = Object.hasOwn(ESCAPES, char) ? ESCAPES[char] : undefined;
      if (text === undefined) throw unknownEscape(cursor, at);
      out.push(text);
      plain = at + 2;
    }
  }
  out.push(foldPiece(raw, plain, raw.length));
  return out.join("");
}

function unknownEscape(cursor: Cursor, at: number): Error {
  return cursor.error(
    "unknown escape sequence in a double-quoted string; write \\\\ for a backslash",
    cursor.at + 1 + at,
  );
}

function foldPiece(raw: string, start: number, end: number): string {
  const piece = raw.slice(start, end);
  return piece.includes("\n") ? foldLines(piece) : piece;
}

/** Whether a character may begin a plain scalar, given the next character. */
export function startsPlain(source: string, at: number, isFlow: boolean): boolean {
  const char = source.charAt(at);
  if (char === "-" || char === "?" || char === ":") {
    const next = source.charCodeAt(at + 1);
    return !isBlank(next) && !(isFlow && isFlowIndicator(next));
  }
  return char !== "" && !",[]{}#&*!|>'\"%@`".includes(char);
}
