// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * JSONPath in the dialect of `kubectl` and of table columns. It differs from RFC 9535, which the
 * libraries implement: paths stand in a template, names may contain `-`, `/` and `\.`, and a union
 * is ordered by its selectors.
 *
 * @module
 */

import { CodedError } from "../base/errors.ts";

/** Selects values from other values. */
export type Path = (values: readonly unknown[]) => readonly unknown[];

/** Formats a value. */
export type Template = (value: unknown) => string;

/** Also limits how deep ranges and filters nest. */
const MAX_LENGTH = 4096;

const NAME = /(?:\\.|[^\s.,[\]$@{}\\()=!<>])+/y;
const QUOTED = /"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'/y;
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", t: "\t", r: "\r" };

const COMPARISONS: Readonly<Record<string, (order: number) => boolean>> = {
  "==": (order) => order === 0,
  "!=": (order) => order !== 0,
  "<": (order) => order < 0,
  "<=": (order) => order <= 0,
  ">": (order) => order > 0,
  ">=": (order) => order >= 0,
};

function childrenOf(value: unknown): readonly unknown[] {
  if (Array.isArray(value)) return value;
  return typeof value === "object" && value !== null ? Object.values(value) : [];
}

function descendantsOf(value: unknown): unknown[] {
  return [value, ...childrenOf(value).flatMap(descendantsOf)];
}

function member(name: string): Path {
  return (values) =>
    values.flatMap((value) =>
      typeof value === "object" && value !== null && Object.hasOwn(value, name)
        ? [(value as Record<string, unknown>)[name]]
        : []
    );
}

function item(index: number): Path {
  return (values) =>
    values.filter(Array.isArray).map((list) => {
      if (index >= -list.length && index < list.length) return list.at(index);
      throw new CodedError("notFound", `There is no item [${index}] in a list of ${list.length}`);
    });
}

/** Negative if `left` comes first; `NaN` if only one of them is a number. */
function orderOf(left: unknown, right: unknown): number {
  const isNumber = (value: unknown) => typeof value === "number" || typeof value === "bigint";
  const [a, b] = isNumber(left) && isNumber(right) ? [left, right] : [String(left), String(right)];
  if (isNumber(left) !== isNumber(right) && a !== b) return NaN;
  return a < b ? -1 : a > b ? 1 : 0;
}

function unquote(quoted: string): string {
  return quoted.slice(1, -1).replace(
    /\\(?:u([\da-fA-F]{4})|(.))/g,
    (_, code, letter) => code ? String.fromCharCode(parseInt(code, 16)) : ESCAPES[letter] ?? letter,
  );
}

/** TypeScript's library types do not declare `JSON.rawJSON` yet. */
const { rawJSON } = JSON as unknown as { readonly rawJSON: (text: string) => unknown };

/** Writes JSON in which integers above 2^53 stay exact. */
export function exactJson(value: unknown, indent?: number): string {
  const exact = (_: string, part: unknown) => typeof part === "bigint" ? rawJSON(`${part}`) : part;
  return JSON.stringify(value, exact, indent);
}

class Parser {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
    if (text.length > MAX_LENGTH) {
      throw new CodedError("invalidArgument", `JSONPath is limited to ${MAX_LENGTH} characters`);
    }
  }

  #take(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#text)?.[0];
    this.#at += found?.length ?? 0;
    return found;
  }

  #fail(expected: string): never {
    const rest = this.#text.slice(this.#at, this.#at + 20);
    const where = rest === "" ? "at the end" : `at character ${this.#at + 1}, before "${rest}"`;
    throw new CodedError("invalidArgument", `JSONPath needs ${expected} ${where}`);
  }

  #expect(pattern: RegExp, expected: string): string {
    return this.#take(pattern) ?? this.#fail(expected);
  }

  #name(): Path | undefined {
    const name = this.#take(NAME);
    if (name === undefined) return undefined;
    return name === "*" ? (all) => all.flatMap(childrenOf) : member(name.replace(/\\(.)/g, "$1"));
  }

  #operand(): Path {
    const quoted = this.#take(QUOTED);
    if (quoted !== undefined) return () => [unquote(quoted)];
    const word = this.#take(/[-+]?\d+(?:\.\d+)?|true|false/y);
    if (word === undefined) return this.path();
    return () => [/\d/.test(word) ? Number(word) : word === "true"];
  }

  #filter(): Path {
    const left = this.path();
    const holds = COMPARISONS[this.#take(/\s*(?:[=!]=|[<>]=?)\s*/y)?.trim() ?? ""];
    const right = holds && this.#operand();
    this.#expect(/\s*\)/y, 'a comparison such as "==", or ")"');
    return (values) =>
      values.flatMap(childrenOf).filter((child) =>
        left([child]).some((a) => !holds || right?.([child]).some((b) => holds(orderOf(a, b))))
      );
  }

  #selector(): Path {
    this.#take(/\s*/y);
    if (this.#take(/\?\(\s*/y)) return this.#filter();
    if (this.#take(/\*/y)) return (values) => values.flatMap(childrenOf);
    const quoted = this.#take(QUOTED);
    if (quoted !== undefined) return member(unquote(quoted));
    const slice = this.#take(/(?:-?\d+)?:(?:-?\d+)?(?::(?:[1-9]\d*)?)?/y);
    if (slice === undefined) {
      return item(Number(this.#expect(/-?\d+/y, 'an index, a slice, "*", a quoted name or "?("')));
    }
    const [start, end, step = 1] = slice.split(":").map((part) => part ? Number(part) : undefined);
    return (values) =>
      values.filter(Array.isArray)
        .flatMap((list) => list.slice(start, end).filter((_, at) => at % step === 0));
  }

  path(): Path {
    const start = this.#at;
    const steps: Path[] = [];
    this.#take(/[$@]/y);
    for (let mark; (mark = this.#take(/\.\.?|\[/y));) {
      if (mark === "[") {
        const union = [this.#selector()];
        while (this.#take(/\s*,/y)) union.push(this.#selector());
        this.#expect(/\s*\]/y, '"]"');
        steps.push((values) => union.flatMap((select) => select(values)));
        continue;
      }
      const name = this.#name();
      if (mark === "..") {
        if (name === undefined) this.#expect(/(?=\[)/y, 'a name after ".."');
        steps.push((values) => [...new Set(values)].flatMap(descendantsOf));
      }
      if (name !== undefined) steps.push(name);
    }
    if (this.#at === start) this.#fail('a path such as ".name"');
    return (values) => steps.reduce((found, step) => step(found), values);
  }

  end(): void {
    this.#expect(/$/y, "no further text");
  }

  /** Reads to the end of the text, or to the `{end}` of a range. */
  template(isInRange: boolean): Template {
    const parts: Template[] = [];
    const close = () => this.#expect(/\s*\}/y, '"}"');
    while (!(isInRange ? this.#take(/\{\s*end\s*\}/y) : this.#at === this.#text.length)) {
      const text = this.#take(/[^{]+/y);
      if (text !== undefined) {
        parts.push(() => text);
        continue;
      }
      this.#expect(/\{\s*/y, '"{end}"');
      if (this.#take(/range\b\s*/y)) {
        const path = this.path();
        close();
        const body = this.template(true);
        parts.push((value) => path([value]).map(body).join(""));
      } else {
        const path = this.#operand();
        close();
        parts.push((value) =>
          path([value]).map((each) => typeof each === "string" ? each : exactJson(each)).join(" ")
        );
      }
    }
    return (value) => parts.map((part) => part(value)).join("");
  }
}

/**
 * Parses one path, such as `.machines[0].name`. A missing member selects nothing.
 *
 * @throws CodedError for invalid syntax. The path throws one for an index outside of its list.
 */
export function parsePath(text: string): Path {
  const parser = new Parser(text);
  const path = parser.path();
  parser.end();
  return path;
}

/** Parses a template, such as `{range .items[*]}{.name}{"\n"}{end}`, like {@linkcode parsePath}. */
export function parsePathTemplate(text: string): Template {
  return new Parser(text).template(false);
}
