// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses a `printf` format string into literal text and verbs such as `%d`. @module */

import { integerOf, type Value } from "./values.ts";

/** The flags, width and precision of one verb. */
export interface Flags {
  /** `%#v`: as it would be written in Go. */
  asGo: boolean;
  sharp: boolean;
  zero: boolean;
  plus: boolean;
  minus: boolean;
  space: boolean;
  width: number | undefined;
  precision: number | undefined;
}

/** A part of a format string: literal text, or a value with its verb. */
export type FormatPart =
  | { readonly text: string }
  | { readonly verb: string; readonly flags: Flags; readonly value: Value };

/** The largest width and precision that Go accepts. */
const MAX_WIDTH = 1_000_000;

/** Parses a format string and matches its verbs with the arguments. */
class FormatReader {
  readonly #format: string;
  readonly #values: readonly Value[];
  readonly parts: FormatPart[] = [];
  #at = 0;
  #next = 0;
  #isReordered = false;
  #isIndexRight = true;

  constructor(format: string, values: readonly Value[]) {
    this.#format = format;
    this.#values = values;
  }

  run(): void {
    while (this.#at < this.#format.length) {
      const percent = this.#format.indexOf("%", this.#at);
      const end = percent < 0 ? this.#format.length : percent;
      if (end > this.#at) this.parts.push({ text: this.#format.slice(this.#at, end) });
      this.#at = end + 1;
      if (percent >= 0) this.#verb();
    }
    if (this.#isReordered || this.#next >= this.#values.length) return;
    this.parts.push({ text: "%!(EXTRA " });
    for (const [index, value] of this.#values.slice(this.#next).entries()) {
      if (index > 0) this.parts.push({ text: ", " });
      this.parts.push({ verb: "extra", flags: noFlags(), value });
    }
    this.parts.push({ text: ")" });
  }

  #verb(): void {
    const flags = noFlags();
    this.#isIndexRight = true;
    this.#flags(flags);
    let isIndexed = this.#index();
    isIndexed = this.#width(flags, isIndexed);
    isIndexed = this.#precision(flags, isIndexed);
    if (!isIndexed) this.#index();
    if (this.#at >= this.#format.length) {
      this.parts.push({ text: "%!(NOVERB)" });
      return;
    }
    const verb = String.fromCodePoint(this.#format.codePointAt(this.#at) ?? 0);
    this.#at += verb.length;
    if (verb === "v") {
      flags.asGo = flags.sharp;
      flags.sharp = flags.plus = false;
    }
    if (verb === "%") this.parts.push({ text: "%" });
    else if (!this.#isIndexRight) this.parts.push({ text: `%!${verb}(BADINDEX)` });
    else if (this.#next >= this.#values.length) {
      this.parts.push({ text: `%!${verb}(MISSING)` });
    } else this.parts.push({ verb, flags, value: this.#values[this.#next++] ?? null });
  }

  #flags(flags: Flags): void {
    for (;; this.#at++) {
      switch (this.#format[this.#at]) {
        case "#":
          flags.sharp = true;
          break;
        case "0":
          flags.zero = true;
          break;
        case "+":
          flags.plus = true;
          break;
        case "-":
          flags.minus = true;
          break;
        case " ":
          flags.space = true;
          break;
        default:
          return;
      }
    }
  }

  /** Parses an explicit argument index such as `[3]`. */
  #index(): boolean {
    if (this.#format[this.#at] !== "[") return false;
    this.#isReordered = true;
    const close = this.#format.indexOf("]", this.#at);
    const inner = close < 0 ? "" : this.#format.slice(this.#at + 1, close);
    const number = /^[0-9]+$/.test(inner) ? Number(inner) : 0;
    this.#at = close < 0 ? this.#at + 1 : close + 1;
    if (number >= 1 && number <= this.#values.length) {
      this.#next = number - 1;
      return true;
    }
    this.#isIndexRight = false;
    return number >= 1;
  }

  #width(flags: Flags, isIndexed: boolean): boolean {
    if (this.#format[this.#at] !== "*") {
      flags.width = this.#number();
      if (isIndexed && flags.width !== undefined) this.#isIndexRight = false;
      return isIndexed;
    }
    this.#at++;
    flags.width = this.#given("WIDTH");
    if (flags.width !== undefined && flags.width < 0) {
      flags.width = -flags.width;
      flags.minus = true;
      flags.zero = false;
    }
    return false;
  }

  #precision(flags: Flags, isIndexed: boolean): boolean {
    if (this.#format[this.#at] !== ".") return isIndexed;
    this.#at++;
    if (isIndexed) this.#isIndexRight = false;
    const isIndexedAgain = this.#index();
    if (this.#format[this.#at] !== "*") {
      flags.precision = this.#number() ?? 0;
      return isIndexedAgain;
    }
    this.#at++;
    const precision = this.#given("PREC");
    flags.precision = precision !== undefined && precision < 0 ? undefined : precision;
    if (precision !== undefined && precision < 0) this.parts.push({ text: "%!(BADPREC)" });
    return false;
  }

  #number(): number | undefined {
    const digits = /^[0-9]+/.exec(this.#format.slice(this.#at, this.#at + 10))?.[0];
    if (digits === undefined) return undefined;
    this.#at += digits.length;
    return Number(digits) > MAX_WIDTH ? undefined : Number(digits);
  }

  /** Takes a `*` width or precision from the next argument. */
  #given(what: "WIDTH" | "PREC"): number | undefined {
    const value = this.#values[this.#next];
    const given = value === undefined ? undefined : integerOf(value);
    if (this.#next < this.#values.length) this.#next++;
    if (given !== undefined && Math.abs(Number(given)) <= MAX_WIDTH) return Number(given);
    this.parts.push({ text: `%!(BAD${what})` });
    return undefined;
  }
}

/** The default flags. */
export function noFlags(): Flags {
  return {
    asGo: false,
    sharp: false,
    zero: false,
    plus: false,
    minus: false,
    space: false,
    width: undefined,
    precision: undefined,
  };
}

/** Splits a format string into literal text and verbs with their arguments. */
export function readFormat(format: string, values: readonly Value[]): readonly FormatPart[] {
  const reader = new FormatReader(format, values);
  reader.run();
  return reader.parts;
}
