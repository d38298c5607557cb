// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracks the YAML parser's position, skips whitespace and comments, and creates syntax errors.
 *
 * Errors give the line, column and reason. They never quote the document, which may hold secrets.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import { byteLength, extentOf, MAX_ALIAS_BYTES, MAX_YAML_BYTES } from "./expansion.ts";
import type { Position, YamlNode } from "./node.ts";

const [TAB, LF, SPACE, HASH, DASH, DOT] = [0x09, 0x0a, 0x20, 0x23, 0x2d, 0x2e];

/** Unicode spaces that editors and web pages insert in place of an ASCII space. */
const ODD_SPACE = /[\u00a0\u2000-\u200b\u202f\u205f\u3000\ufeff]/;

const ODD_COLON = new RegExp(`:${ODD_SPACE.source}`);

/** The maximum nesting depth. */
const MAX_DEPTH = 100;
const TOO_DEEP = `the text is nested too deeply; the limit is ${MAX_DEPTH} levels`;

/** Merge keys may copy this many entries, plus one for each character of the source. */
const BASE_COPY_LIMIT = 100_000;

/** Whether a character ends a word; the end of the text, `NaN`, does too. */
export function isBlank(code: number): boolean {
  return code === SPACE || code === LF || code === TAB || Number.isNaN(code);
}

/** The parser's position in the source text. */
export class Cursor {
  readonly source: string;
  at = 0;
  /** Offset of the line that holds {@linkcode at}. */
  lineStart = 0;
  /** Offset of the line's first non-blank character. A block may begin there. */
  lineContent = 0;
  #depth = 0;
  #copies = 0;
  #aliasBytes = 0;
  #sourceBytes: number | undefined;

  constructor(source: string) {
    this.source = source;
  }

  /** The character code `ahead` characters after the current position; `NaN` at the end. */
  code(ahead = 0): number {
    return this.source.charCodeAt(this.at + ahead);
  }

  get isAtEnd(): boolean {
    return this.at >= this.source.length;
  }

  get column(): number {
    return this.at - this.lineStart;
  }

  /** Whether only whitespace precedes the current position on its line. */
  get isFirst(): boolean {
    return this.at === this.lineContent;
  }

  /** Skips whitespace, line breaks and comments. */
  skip(): void {
    const { source } = this;
    let at = this.at;
    let isFresh = at === this.lineStart;
    for (;;) {
      const code = source.charCodeAt(at);
      if (code === SPACE || code === TAB) at++;
      else if (code === LF) {
        this.lineStart = ++at;
        isFresh = true;
      } else if (code === HASH) {
        const end = source.indexOf("\n", at);
        at = end === -1 ? source.length : end;
      } else break;
    }
    this.at = at;
    if (isFresh) this.lineContent = at;
  }

  /** Whether the current character is this indicator, followed by whitespace or the end. */
  isIndicator(char: "-" | "?" | ":"): boolean {
    return this.source.charAt(this.at) === char && isBlank(this.code(1));
  }

  /** Runs `read` one nesting level deeper, and enforces the depth limit. */
  nest<T>(read: () => T): T {
    if (++this.#depth > MAX_DEPTH) throw this.error(TOO_DEEP);
    const result = read();
    this.#depth--;
    return result;
  }

  /** Counts the target of an alias toward the limits, as if it were written out at `offset`. */
  countAlias(target: YamlNode, offset: number): void {
    const { bytes, depth } = extentOf(target);
    if (this.#depth + depth > MAX_DEPTH) throw this.error(TOO_DEEP, offset);
    this.#aliasBytes += bytes;
    if (this.#aliasBytes > MAX_ALIAS_BYTES) {
      throw this.error(`aliases expand to more than ${MAX_ALIAS_BYTES >> 20} MiB`, offset);
    }
    this.#sourceBytes ??= byteLength(this.source);
    if (this.#sourceBytes + this.#aliasBytes > MAX_YAML_BYTES) {
      throw this.error(`aliases expand the text to more than ${MAX_YAML_BYTES >> 20} MiB`, offset);
    }
  }

  /** Counts the entries that a merge key copies, and enforces their limit. */
  countCopies(count: number, offset: number): void {
    this.#copies += count;
    if (this.#copies <= BASE_COPY_LIMIT + this.source.length) return;
    throw this.error("aliases expand to too many nodes", offset);
  }

  /** Skips whitespace on the current line. */
  skipBlanks(): void {
    while (this.code() === SPACE || this.code() === TAB) this.at++;
  }

  /** Moves forward to an offset, which may be on a later line. */
  moveTo(offset: number): void {
    const lineBreak = this.source.slice(this.at, offset).lastIndexOf("\n");
    if (lineBreak !== -1) this.lineStart = this.at + lineBreak + 1;
    this.at = offset;
  }

  /** Whether a line at this offset separates documents: `---`, or `...` at the end of one. */
  isMarkerAt(offset: number, kinds: "any" | "---" | "..." = "any"): boolean {
    const code = this.source.charCodeAt(offset);
    if (code !== DASH && code !== DOT) return false;
    const word = this.source.slice(offset, offset + 3);
    const isMarker = kinds === "any" ? word === "---" || word === "..." : word === kinds;
    return isMarker && isBlank(this.source.charCodeAt(offset + 3));
  }

  /** Whether the cursor is at the end of the text or at a document marker. */
  get isDocumentOver(): boolean {
    return this.isAtEnd || (this.at === this.lineStart && this.isMarkerAt(this.at));
  }

  /** Refuses a line that is indented with tabs, where indentation is significant. */
  checkIndent(): void {
    if (!this.isFirst) return;
    const tab = this.source.slice(this.lineStart, this.at).indexOf("\t");
    if (tab !== -1) {
      throw this.error("a tab character cannot indent a line; use spaces", this.lineStart + tab);
    }
  }

  /** Creates a syntax error. If the line has a Unicode space, reports that as the likely cause. */
  error(reason: string, offset = this.at, details = {}): CodedError {
    const end = this.source.indexOf("\n", offset);
    const start = this.source.lastIndexOf("\n", Math.max(0, offset - 1)) + 1;
    const line = this.source.slice(start, end === -1 ? undefined : Math.max(start, end));
    const odd = ODD_SPACE.exec(line);
    return odd === null
      ? yamlError(this.source, reason, offset, details)
      : yamlError(this.source, oddSpaceReason(odd[0]), start + odd.index);
  }

  /** Refuses a plain scalar that begins with a Unicode space, which is never intended. */
  checkOddSpace(): void {
    const char = this.source.charAt(this.at);
    if (char > "\x7f" && ODD_SPACE.test(char)) {
      throw yamlError(this.source, oddSpaceReason(char), this.at);
    }
  }

  /** Refuses a colon followed by a Unicode space in the text since `start`: a key was intended. */
  checkColons(start: number): void {
    const found = ODD_COLON.exec(this.source.slice(start, this.at));
    if (found === null) return;
    throw yamlError(this.source, oddSpaceReason(found[0].slice(1)), start + found.index + 1);
  }
}

function oddSpaceReason(char: string): string {
  const code = char.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
  const name = char === "\u00a0" ? "a no-break space" : "an unusual space";
  return `${name} (U+${code}) must be replaced with a plain space`;
}

/** Creates the error for an offset in a text. Its details are `line`, `column` and `reason`. */
export function yamlError(
  source: string,
  reason: string,
  offset: number,
  details = {},
): CodedError {
  const { line, column } = createPositions(source)(offset);
  return new CodedError(
    "invalidArgument",
    `Cannot read YAML: line ${line}, column ${column}: ${reason}`,
    { details: { ...details, line, column, reason } },
  );
}

/** Returns a function that converts an offset to a line and a column. */
export function createPositions(source: string): (offset: number) => Position {
  let starts: number[] | undefined;
  return (offset) => {
    starts ??= lineStarts(source);
    let [low, high] = [0, starts.length - 1];
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if ((starts[middle] ?? 0) <= offset) low = middle;
      else high = middle - 1;
    }
    return { line: low + 1, column: offset - (starts[low] ?? 0) + 1 };
  };
}

function lineStarts(source: string): number[] {
  const starts = [0];
  for (let at = source.indexOf("\n"); at !== -1; at = source.indexOf("\n", at + 1)) {
    starts.push(at + 1);
  }
  return starts;
}
