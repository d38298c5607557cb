// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses and compares permission scopes. A scope is the part of a permission after "on", and limits
 * it to certain hosts, services or incarnations (service instances).
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";

/** A parsed scope. An `in` list is represented as an `or` of equality conditions. */
export type Scope =
  | { readonly kind: "and" | "or"; readonly parts: readonly Scope[] }
  | { readonly kind: "is" | "matches"; readonly key: string; readonly value: string };

const MAX_CONDITIONS = 32;
const MAX_LEVELS = 4;

class ScopeReader {
  readonly #words: string[];
  #conditions = 0;

  constructor(text: string) {
    this.#words = text.match(/"[^"]*"|'[^']*'|[(),=]|[^\s(),=]+/g) ?? [];
  }

  #take(word: string): boolean {
    return this.#words[0]?.toLowerCase() === word && this.#words.shift() !== undefined;
  }

  #expect(pattern: RegExp, what: string): string {
    const word = this.#words.shift() ?? "";
    if (pattern.test(word)) return word.replace(/^["']|["']$/g, "");
    throw new CodedError(
      "invalidArgument",
      `Invalid permission scope. Expected ${what}, found ${word === "" ? "the end" : `"${word}"`}`,
    );
  }

  #several(kind: "and" | "or", between: string, read: () => Scope): Scope {
    const parts: [Scope, ...Scope[]] = [read()];
    while (this.#take(between)) parts.push(read());
    return parts.length === 1 ? parts[0] : { kind, parts };
  }

  read(level: number): Scope {
    const scope = this.#several(
      "or",
      "or",
      () => this.#several("and", "and", () => this.#condition(level)),
    );
    if (level === 0) this.#expect(/^$/, "AND, OR or the end");
    else this.#expect(/^\)$/, 'AND, OR or ")"');
    return scope;
  }

  #condition(level: number): Scope {
    if (level > MAX_LEVELS || this.#conditions >= MAX_CONDITIONS) {
      throw new CodedError(
        "invalidArgument",
        `A permission's scope expression may have at most ${MAX_CONDITIONS} conditions and ${MAX_LEVELS} levels of nesting`,
      );
    }
    if (this.#take("(")) return this.read(level + 1);
    this.#conditions++;
    const key = this.#expect(
      /^(?:coven|service|incarnation|host|trait\.[\w.-]+)$/,
      "coven, service, incarnation, host or trait.KEY",
    );
    if (["host", "incarnation"].includes(key) && this.#take("matches")) {
      return {
        kind: "matches",
        key,
        value: this.#expect(/^(["']?)[a-z\d.*?-]+\1$/i, 'a pattern such as "web-*"').toLowerCase(),
      };
    }
    const equal = (): Scope => {
      const value = this.#expect(
        /^(?:[\w.@:/-]+|"[^"*]+"|'[^'*]+')$/,
        'a value (a pattern needs "matches")',
      );
      return { kind: "is", key, value: key.startsWith("trait.") ? value : value.toLowerCase() };
    };
    if (this.#expect(/^(?:=|in)$/i, '"=" or "in"') === "=") return equal();
    this.#expect(/^\($/, '"("');
    const any = this.#several("or", ",", equal);
    this.#expect(/^\)$/, '"," or ")"');
    return any;
  }
}

/** @throws CodedError `invalidArgument` */
export function parseScope(text: string): Scope {
  return new ScopeReader(text).read(0);
}

/** Whether `inner` is provably contained in `outer`, by syntax alone. Returns false if unsure. */
export function liesWithin(inner: Scope, outer: Scope): boolean {
  if (inner.kind === "or") return inner.parts.every((part) => liesWithin(part, outer));
  if (outer.kind === "and") return outer.parts.every((part) => liesWithin(inner, part));
  if ("key" in inner && "key" in outer) {
    return inner.kind === outer.kind && inner.key === outer.key && inner.value === outer.value;
  }
  return outer.kind === "or" && outer.parts.some((part) => liesWithin(inner, part)) ||
    inner.kind === "and" && inner.parts.some((part) => liesWithin(part, outer));
}

/** The keys of the traits that a scope tests. */
export function traitKeysOf(scope: Scope): string[] {
  if ("parts" in scope) return scope.parts.flatMap(traitKeysOf);
  return scope.key.startsWith("trait.") ? [scope.key.slice("trait.".length)] : [];
}

/** The covens that a scope names. */
export function covensOf(scope: Scope): string[] {
  if ("parts" in scope) return scope.parts.flatMap(covensOf);
  return scope.key === "coven" ? [scope.value] : [];
}
