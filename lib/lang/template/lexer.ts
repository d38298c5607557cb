// SPDX-License-Identifier: AGPL-3.0-or-later

/** Splits a Go template into literal text and the tokens of its `{{ }}` actions. @module */

import { templateError, type TemplateSource } from "./template_error.ts";

/** The kind of a token. */
export type TokenKind =
  | "text"
  /** `{{` */
  | "open"
  /** `}}` */
  | "close"
  | "keyword"
  | "identifier"
  /** `.name` */
  | "field"
  /** `$name` */
  | "variable"
  | "dot"
  | "nil"
  | "bool"
  | "number"
  /** `'a'` */
  | "character"
  | "string"
  | "rawString"
  /** `|`, `(`, `)`, `,`, `:=`, `=` and every other single character. */
  | "sign"
  | "end";

/** One token of a template. */
export interface Token {
  readonly kind: TokenKind;
  /** The source text, without the quotes of strings and the leading dot of fields. */
  readonly text: string;
  readonly offset: number;
  /** Whether whitespace precedes the token. */
  readonly spaced: boolean;
}

const KEYWORDS: ReadonlySet<string> = new Set([
  "block",
  "break",
  "continue",
  "define",
  "else",
  "end",
  "if",
  "range",
  "template",
  "with",
]);

const NUMBER =
  /[+-]?(?:0[xX][0-9a-fA-F_]*(?:\.[0-9a-fA-F_]*)?(?:[pP][+-]?[0-9_]*)?|0[bB][01_]*|0[oO][0-7_]*|[0-9_]*(?:\.[0-9_]*)?(?:[eE][+-]?[0-9_]*)?)/y;
const NAME = /[\p{L}\p{Nd}_]*/uy;
const QUOTED = /"(?:[^"\\\n]|\\[^\n])*"/y;
const CHARACTER = /'(?:[^'\\\n]|\\[^\n])*'/y;
const RAW = /`[^`]*`/y;
const SPACE = /[ \t\r\n]+/y;
const SIGN = /:=|[!-~]/y;

/** Tokenizes one template. */
class Lexer {
  readonly #source: TemplateSource;
  readonly #tokens: Token[] = [];
  #at = 0;
  #trims = false;

  constructor(source: TemplateSource) {
    this.#source = source;
  }

  run(): Token[] {
    const { text } = this.#source;
    while (true) {
      const open = text.indexOf("{{", this.#at);
      const hasLeftTrim = open >= 0 && /^-[ \t\r\n]/.test(text.slice(open + 2, open + 4));
      this.#pushText(open < 0 ? text.length : open, hasLeftTrim);
      if (open < 0) break;
      const inside = open + (hasLeftTrim ? 4 : 2);
      if (text.startsWith("/*", inside)) this.#skipComment(inside);
      else {
        this.#push("open", "{{", open, false);
        this.#at = open + (hasLeftTrim ? 3 : 2);
        this.#action(open);
      }
    }
    this.#push("end", "", text.length, false);
    return this.#tokens;
  }

  #push(kind: TokenKind, text: string, offset: number, spaced: boolean): void {
    this.#tokens.push({ kind, text, offset, spaced });
  }

  #pushText(end: number, trimsEnd: boolean): void {
    let text = this.#source.text.slice(this.#at, end);
    if (this.#trims) text = text.replace(/^[ \t\r\n]+/, "");
    if (trimsEnd) text = trimmedEnd(text);
    this.#trims = false;
    if (text !== "") this.#push("text", text, this.#at, false);
    this.#at = end;
  }

  #skipComment(start: number): void {
    const { text } = this.#source;
    const end = text.indexOf("*/", start);
    if (end < 0) this.#refuse(start, 'a comment is not closed with "*/"');
    this.#at = end + 2;
    if (!this.#close()) this.#refuse(this.#at, 'a comment must be followed by "}}"');
  }

  /** Consumes the closing `}}` of an action, if it is at the current position. */
  #close(): boolean {
    const { text } = this.#source;
    const trims = /^[ \t\r\n]-\}\}/.test(text.slice(this.#at, this.#at + 4));
    if (!trims && !text.startsWith("}}", this.#at)) return false;
    this.#trims = trims;
    this.#at += trims ? 4 : 2;
    return true;
  }

  #match(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#source.text)?.[0];
    if (found !== undefined) this.#at += found.length;
    return found;
  }

  #action(open: number): void {
    const { text } = this.#source;
    const depth: number[] = [];
    while (true) {
      const start = this.#at;
      const spaces = this.#match(SPACE);
      // The last space may be part of the trim marker " -}}".
      if (spaces !== undefined && text.startsWith("-}}", this.#at)) this.#at--;
      const offset = this.#at;
      if (this.#close()) {
        const paren = depth.pop();
        if (paren !== undefined) this.#refuse(paren, 'a "(" is not closed');
        this.#push("close", "}}", offset, spaces !== undefined);
        return;
      }
      if (this.#at >= text.length) this.#refuse(open, 'an action is not closed with "}}"');
      this.#word(text.charAt(this.#at), offset, this.#at > start, depth);
    }
  }

  #word(first: string, offset: number, spaced: boolean, depth: number[]): void {
    const { text } = this.#source;
    if (first === '"' || first === "`" || first === "'") {
      this.#quoted(first, offset, spaced);
    } else if (first === "$" || (first === "." && !/[0-9]/.test(text.charAt(offset + 1)))) {
      this.#at++;
      const name = this.#name(offset);
      if (first === "$") this.#push("variable", `$${name}`, offset, spaced);
      else this.#push(name === "" ? "dot" : "field", name, offset, spaced);
    } else if (/[-+.0-9]/.test(first)) {
      this.#number(offset, spaced);
    } else if (/[\p{L}_]/u.test(String.fromCodePoint(text.codePointAt(offset) ?? 0))) {
      this.#push(...wordOf(this.#name(offset)), offset, spaced);
    } else {
      const sign = this.#match(SIGN);
      if (sign === undefined) this.#refuse(offset, "unexpected character in an action");
      if (sign === ":") this.#refuse(offset, 'a ":" must be followed by "="');
      if (sign === "(") depth.push(offset);
      if (sign === ")" && depth.pop() === undefined) {
        this.#refuse(offset, 'a ")" has no matching "("');
      }
      this.#push("sign", sign, offset, spaced);
    }
  }

  #quoted(first: '"' | "`" | "'", offset: number, spaced: boolean): void {
    const found = this.#match(first === '"' ? QUOTED : first === "`" ? RAW : CHARACTER);
    if (found === undefined) this.#refuse(offset, `a ${first} is not closed`);
    const kind = first === '"' ? "string" : first === "`" ? "rawString" : "character";
    this.#push(kind, found.slice(1, -1), offset, spaced);
  }

  #name(offset: number): string {
    const name = this.#match(NAME) ?? "";
    const { text } = this.#source;
    const ends = this.#at >= text.length || /[ \t\r\n.,|:()]/.test(text.charAt(this.#at)) ||
      text.startsWith("}}", this.#at);
    if (!ends) {
      const { length } = this.#source.text.slice(offset, this.#at);
      this.#refuse(offset + length, "invalid character in a name");
    }
    return name;
  }

  #number(offset: number, spaced: boolean): void {
    const number = this.#match(NUMBER) ?? "";
    const next = String.fromCodePoint(this.#source.text.codePointAt(this.#at) ?? 0);
    if (!/[0-9]/.test(number) || /[\p{L}\p{Nd}_+-]/u.test(next)) {
      this.#refuse(offset, "invalid number");
    }
    this.#push("number", number, offset, spaced);
  }

  #refuse(offset: number, reason: string): never {
    throw templateError("parse", this.#source, offset, reason);
  }
}

function wordOf(word: string): [TokenKind, string] {
  if (KEYWORDS.has(word)) return ["keyword", word];
  if (word === "true" || word === "false") return ["bool", word];
  return [word === "nil" ? "nil" : "identifier", word];
}

/** Trims trailing whitespace in linear time. */
function trimmedEnd(text: string): string {
  let end = text.length;
  while (end > 0 && " \t\r\n".includes(text.charAt(end - 1))) end--;
  return text.slice(0, end);
}

/** Splits a template into tokens; the last token has the kind `end`. */
export function tokenize(source: TemplateSource): readonly Token[] {
  return new Lexer(source).run();
}
