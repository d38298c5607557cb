// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses YAML block scalars: the multi-line strings that start with `|` or `>`. @module */

import type { Cursor } from "./cursor.ts";

const [LF, SPACE, TAB] = [0x0a, 0x20, 0x09];

const HEADER = /^[|>](?:([-+])([1-9])?|([1-9])([-+])?)?[ \t]*(?:(?<=[ \t])#[^]*)?$/;

/**
 * Reads a block scalar. The cursor starts at its `|` or `>` and ends on the line after the scalar.
 *
 * @param parent Indentation of the block that the scalar is a value of; -1 at the root.
 */
export function readBlockScalar(cursor: Cursor, parent: number): string {
  const { source } = cursor;
  const lineEnd = endOfLine(source, cursor.at);
  const header = HEADER.exec(source.slice(cursor.at, lineEnd));
  if (header === null) {
    throw cursor.error('unexpected text after "|" or ">"; start the content on the next line');
  }
  const chomp = header[1] ?? header[4] ?? "";
  const digit = header[2] ?? header[3];
  const isLiteral = source.charAt(cursor.at) === "|";
  const start = Math.min(lineEnd + 1, source.length);
  const indent = digit === undefined
    ? findIndent(cursor, start, parent)
    : Math.max(parent, 0) + Number(digit);
  const { lines, end, hasLastBreak } = readLines(cursor, start, indent);
  let filled = lines.length;
  while (lines[filled - 1] === "") filled--;
  const text = isLiteral ? lines.slice(0, filled).join("\n") : foldLines(lines.slice(0, filled));
  cursor.at = end;
  cursor.lineStart = end;
  return text + ending(chomp, filled, lines.length, hasLastBreak);
}

/**
 * The trailing line breaks after chomping: none (`-`), all (`+`), or one unless the file has none.
 */
function ending(chomp: string, filled: number, all: number, hasLastBreak: boolean): string {
  const breaks = hasLastBreak ? all : all - 1;
  if (chomp === "-") return "";
  if (chomp === "+") return "\n".repeat(Math.max(0, breaks - Math.max(0, filled - 1)));
  return filled > 0 && breaks >= filled ? "\n" : "";
}

function endOfLine(source: string, from: number): number {
  const end = source.indexOf("\n", from);
  return end === -1 ? source.length : end;
}

/** The indentation of the first non-blank line. Blank lines before it must not be longer. */
function findIndent(cursor: Cursor, start: number, parent: number): number {
  const { source } = cursor;
  let longest = 0;
  for (let at = start; at < source.length;) {
    const lineStart = at;
    while (source.charCodeAt(at) === SPACE) at++;
    const width = at - lineStart;
    longest = Math.max(longest, width);
    const code = source.charCodeAt(at);
    if (code === LF) at++;
    else if (at >= source.length) break;
    else {
      if (code === TAB && width <= parent) {
        throw cursor.error("a tab character cannot indent a line; use spaces", at);
      }
      if (width > parent && longest > width) {
        throw cursor.error("a blank line is indented by more than the first line of the text", at);
      }
      return Math.max(width, parent + 1);
    }
  }
  return Math.max(longest, parent + 1);
}

interface BlockLines {
  /** The lines without their indentation; blank ones at the end included. */
  readonly lines: string[];
  /** Offset of the first line after the scalar. */
  readonly end: number;
  /** Whether the last line ends with a line break. */
  readonly hasLastBreak: boolean;
}

function readLines(cursor: Cursor, start: number, indent: number): BlockLines {
  const { source } = cursor;
  const lines: string[] = [];
  let at = start;
  let hasLastBreak = false;
  while (at < source.length) {
    let first = at;
    while (first - at < indent && source.charCodeAt(first) === SPACE) first++;
    const isBlankLine = source.charCodeAt(first) === LF || first >= source.length;
    if (!isBlankLine && first - at < indent) break;
    if (indent === 0 && cursor.isMarkerAt(at)) break;
    // Trailing spaces at the end of the file do not count as a line.
    if (first >= source.length) {
      at = first;
      break;
    }
    const end = endOfLine(source, first);
    lines.push(source.slice(first, end));
    hasLastBreak = end < source.length;
    at = Math.min(end + 1, source.length);
  }
  return { lines, end: at, hasLastBreak };
}

/** Joins lines by spaces, except around blank lines and lines that are indented further. */
function foldLines(lines: readonly string[]): string {
  const out: string[] = [];
  let breaks = 0;
  let wasDeep = false;
  let hasText = false;
  for (const line of lines) {
    if (line === "") {
      breaks++;
      continue;
    }
    const isDeep = line.startsWith(" ") || line.startsWith("\t");
    if (!hasText) out.push("\n".repeat(breaks));
    else if (isDeep || wasDeep) out.push("\n".repeat(breaks + 1));
    else out.push(breaks === 0 ? " " : "\n".repeat(breaks));
    out.push(line);
    [breaks, wasDeep, hasText] = [0, isDeep, true];
  }
  return out.join("");
}
