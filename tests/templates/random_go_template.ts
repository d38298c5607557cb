// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Random templates that use all of the language, most of them valid.
 *
 * @module
 */

import type { Chance } from "../simulation/chance.ts";

/** The data with which every template is executed. */
export const DATA = {
  name: "web",
  port: 21,
  ratio: 0.5,
  neg: -7,
  on: true,
  off: false,
  empty: "",
  none: null,
  list: ["a", "b", "c"],
  nums: [3, 1, 2],
  mixed: [1, "x", null, 2.5, true, ["y"]],
  nolist: [],
  map: { zeta: 1, alpha: 2, mid: 3 },
  nomap: {},
  deep: { a: { b: { c: "deep" } } },
  html: '<a href="x">&\'',
  uni: "Привет, мир",
  csv: "a,b,,c",
} as const;

const NUMBERS = [
  "0",
  "1",
  "2",
  "3",
  "-1",
  "7",
  "0x1F",
  "017",
  "1_0",
  "1.5",
  "1.0",
  "2e1",
  "1e-7",
  "'a'",
] as const;
const TEXTS = [
  '""',
  '"a"',
  '"web"',
  '" pad "',
  '"a,b"',
  "`raw`",
  '"\\t\\""',
  '"12"',
  '"010"',
  '"1.5"',
  '"д"',
] as const;
const FIELDS = [
  ".name",
  ".port",
  ".ratio",
  ".neg",
  ".on",
  ".off",
  ".empty",
  ".none",
  ".list",
  ".nums",
  ".mixed",
  ".nolist",
  ".map",
  ".nomap",
  ".deep.a.b.c",
  ".deep.a",
  ".html",
  ".uni",
  ".csv",
  ".missing",
  ".name.x",
  ".",
  "$",
  "$.name",
  "$.map.alpha",
] as const;
const FORMATS = [
  "%v",
  "%s",
  "%d",
  "%q",
  "%5d|%-5d|%05d",
  "%x",
  "%X",
  "%o",
  "%b",
  "%c",
  "%U",
  "%t",
  "%e",
  "%f",
  "%g",
  "%.2f",
  "%8.3f",
  "%08.2f",
  "%+d",
  "% d",
  "%.3g",
  "%G",
  "%E",
  "%.0f",
  "%10s",
  "%-10s|",
  "%.2s",
  "%010s",
  "%#x",
  "%#o",
  "%#q",
  "%+q",
  "%[2]v %[1]v",
  "%[3]v",
  "%*d",
  "%-*d",
  "%.*f",
  "%",
  "%z",
  "%d%%",
  "%6.2f%%",
  "% x",
  "%.3d",
  "%#v",
  "%+v",
  "%T",
  "%#g",
  "%#.3e",
  "%#.0f",
  "%6v|%-6v",
  "%06v",
  "%x|%x",
  "%#U",
  "%O",
  "%+.2e",
] as const;

/** Function names with their argument counts. */
const FUNCTIONS: readonly [readonly [string, number], ...(readonly [string, number])[]] = [
  ["and", 2],
  ["or", 2],
  ["not", 1],
  ["len", 1],
  ["index", 2],
  ["slice", 2],
  ["slice", 3],
  ["print", 2],
  ["println", 2],
  ["html", 1],
  ["urlquery", 1],
  ["eq", 2],
  ["eq", 3],
  ["ne", 2],
  ["lt", 2],
  ["le", 2],
  ["gt", 2],
  ["ge", 2],
  ["default", 2],
  ["coalesce", 3],
  ["empty", 1],
  ["upper", 1],
  ["lower", 1],
  ["trim", 1],
  ["trimAll", 2],
  ["trimPrefix", 2],
  ["trimSuffix", 2],
  ["quote", 2],
  ["squote", 1],
  ["replace", 3],
  ["repeat", 2],
  ["split", 2],
  ["splitList", 2],
  ["join", 2],
  ["toString", 1],
  ["int", 1],
  ["int64", 1],
  ["float64", 1],
  ["toJson", 1],
  ["fromJson", 1],
  ["add", 2],
  ["sub", 2],
  ["mul", 2],
  ["div", 2],
  ["mod", 2],
  ["b64enc", 1],
  ["sha256sum", 1],
];

/** Generates random templates from a seeded generator. */
export class TemplateWriter {
  readonly #chance: Chance;
  #variables = 0;

  constructor(chance: Chance) {
    this.#chance = chance;
  }

  /** A template of a few parts. */
  write(depth = 3): string {
    const count = 1 + this.#chance.below(3);
    return Array.from({ length: count }, () => this.#part(depth)).join("");
  }

  #part(depth: number): string {
    const chance = this.#chance;
    if (chance.happens(0.25)) return chance.pick(["x", " ", "\n", "a b", "{", "}}", "\n  "]);
    if (depth === 0 || chance.happens(0.5)) return this.#action(this.#pipe(2));
    const body = () => this.write(depth - 1);
    const other = chance.happens(0.4) ? this.#action("else") + body() : "";
    const end = this.#action("end");
    switch (chance.below(7)) {
      case 0:
        return this.#action(`if ${this.#pipe(1)}`) + body() + other + end;
      case 1:
        return this.#action(`with ${this.#pipe(1)}`) + body() + other + end;
      case 2:
        return this.#action(`range ${this.#pipe(1)}`) + body() + other + end;
      case 3: {
        const [index, element] = [this.#variable(), this.#variable()];
        const inner = this.#action(`${index} | print ${element}`);
        return this.#action(`range ${index}, ${element} := ${this.#pipe(1)}`) + inner + body() +
          end;
      }
      case 4: {
        const name = this.#variable();
        return this.#action(`${name} := ${this.#pipe(1)}`) + this.#action(name) +
          this.#action(`${name} = ${this.#pipe(1)}`) + this.#action(name);
      }
      case 5:
        return this.#action(`range .nums`) +
          this.#action(`if eq . ${chance.below(4)}`) +
          this.#action(chance.pick(["break", "continue"])) +
          end + this.#action(".") + end;
      default: {
        const name = `"t${chance.below(3)}"`;
        return this.#action(`block ${name} ${this.#pipe(1)}`) + body() + end;
      }
    }
  }

  #variable(): string {
    return `$v${this.#variables++}`;
  }

  #action(inner: string): string {
    const chance = this.#chance;
    const left = chance.happens(0.1) ? "{{- " : chance.happens(0.8) ? "{{ " : "{{";
    const right = chance.happens(0.1) ? " -}}" : chance.happens(0.8) ? " }}" : "}}";
    return left + inner + right;
  }

  #pipe(depth: number): string {
    const chance = this.#chance;
    const first = this.#command(depth, 0);
    if (!chance.happens(0.25)) return first;
    return `${first} | ${this.#command(depth, 1)}`;
  }

  #command(depth: number, given: number): string {
    const chance = this.#chance;
    if (given === 0 && chance.happens(0.35)) return this.#operand(depth);
    if (chance.happens(0.15)) {
      const values = Array.from({ length: 1 + chance.below(2) }, () => this.#operand(depth - 1));
      return `printf ${JSON.stringify(chance.pick(FORMATS))} ${values.slice(given).join(" ")}`;
    }
    const [name, count] = chance.pick(FUNCTIONS);
    const wrong = chance.happens(0.03) ? 1 : 0;
    const values = Array.from(
      { length: Math.max(0, count - given + wrong) },
      () => this.#argument(name, depth),
    );
    return [name, ...values].join(" ");
  }

  /** An argument of the type that the function probably needs, so that most calls succeed. */
  #argument(name: string, depth: number): string {
    const chance = this.#chance;
    const isOnTexts = /^(?:upper|lower|trim|replace|split|b64|sha|fromJson)/.test(name);
    if (isOnTexts && chance.happens(0.9)) {
      return chance.pick([".name", ".html", ".uni", ".csv", ".empty", ...TEXTS]);
    }
    if (/^(?:add|sub|mul|div|mod|lt|le|gt|ge|repeat)$/.test(name) && chance.happens(0.7)) {
      return chance.pick([".port", ".neg", ...NUMBERS]);
    }
    return this.#operand(depth - 1);
  }

  #operand(depth: number): string {
    const chance = this.#chance;
    if (depth > 0 && chance.happens(0.25)) return `(${this.#pipe(depth - 1)})`;
    if (chance.happens(0.25)) return chance.pick(NUMBERS);
    if (chance.happens(0.25)) return chance.pick(TEXTS);
    if (chance.happens(0.05)) return chance.pick(["true", "false", "nil"]);
    return chance.pick(FIELDS);
  }
}
