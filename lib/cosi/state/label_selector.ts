// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses label selector strings.
 *
 * A term is `key`, `!key`, `key=value`, `key==value`, `key!=value`, `key in (a,b)`, `key notin
 * (a,b)`, or a numeric comparison with `<`, `<=`, `>` or `>=`. Terms are separated by commas, and
 * all must match.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import { type LabelOp, type LabelQuery, type LabelTerm, parseQuantity } from "./label_query.ts";

const COMPARISONS: Readonly<Record<string, { readonly op: LabelOp; readonly invert: boolean }>> = {
  "=": { op: "equal", invert: false },
  "==": { op: "equal", invert: false },
  "!=": { op: "equal", invert: true },
  "<": { op: "ltNumeric", invert: false },
  "<=": { op: "lteNumeric", invert: false },
  // A value that is not a number matches neither a comparison nor its inverse.
  ">": { op: "lteNumeric", invert: true },
  ">=": { op: "ltNumeric", invert: true },
};

const KEY = "[^\\s!=<>(),]+";
const EXISTENCE = new RegExp(`^(!?)\\s*(${KEY})$`);
const MEMBERSHIP = new RegExp(`^(${KEY})\\s+(in|notin)\\s*\\(([^()]*)\\)$`);
const COMPARISON = new RegExp(`^(${KEY})\\s*(==|!=|<=|>=|=|<|>)([^!=<>(),]*)$`);

function splitTerms(selector: string): string[] {
  const terms: string[] = [];
  let [start, isInList] = [0, false];
  for (let at = 0; at < selector.length; at++) {
    const sign = selector[at];
    if (sign === "(" || sign === ")") isInList = sign === "(";
    if (sign !== "," || isInList) continue;
    terms.push(selector.slice(start, at).trim());
    start = at + 1;
  }
  return [...terms, selector.slice(start).trim()];
}

function parseTerm(text: string): LabelTerm | undefined {
  const existence = EXISTENCE.exec(text);
  if (existence !== null) {
    return { key: existence[2] ?? "", op: "exists", values: [], invert: existence[1] === "!" };
  }
  const membership = MEMBERSHIP.exec(text);
  if (membership !== null) {
    const values = (membership[3] ?? "").split(",").map((value) => value.trim());
    return { key: membership[1] ?? "", op: "in", values, invert: membership[2] === "notin" };
  }
  const comparison = COMPARISON.exec(text);
  const operator = COMPARISONS[comparison?.[2] ?? ""];
  if (comparison === null || operator === undefined) return undefined;
  return { key: comparison[1] ?? "", values: [(comparison[3] ?? "").trim()], ...operator };
}

/**
 * Reads a selector.
 *
 * @throws CodedError `invalidArgument` naming the term that cannot be read.
 */
export function parseSelector(selector: string): LabelQuery {
  const terms = splitTerms(selector).map((text) => {
    const term = parseTerm(text);
    if (term !== undefined) return term;
    throw new CodedError(
      "invalidArgument",
      `Cannot read selector "${selector}": "${text}" is not a valid term; use a form such as a=b, !a or a in (b,c), with commas between terms`,
    );
  });
  return { terms };
}

const QUOTES = /^["'\p{Pi}\u201e]|["'\p{Pf}\u201c]$/gu;

/** Removes the quotes around a text that begins with one. */
export function unquoted(text: string): string {
  return text.search(QUOTES) === 0 ? text.replace(QUOTES, "") : text;
}

/** Says how to spell quotes, a wildcard or a number that a selector would compare with the label as text. */
export function findLiteralSyntax({ terms }: LabelQuery): string | undefined {
  for (const { key, op, values, invert } of terms) {
    const quoted = [key, ...values].find((text) => unquoted(text) !== text);
    if (quoted) return `a selector has no quotes: write ${unquoted(quoted)} instead of ${quoted}`;
    if ([key, ...values].some((text) => text.includes("*"))) {
      return `a selector has no wildcards: list the values, as in ${key} ${
        invert ? "notin" : "in"
      } (a, b)`;
    }
    const [bound = ""] = values;
    // Only the first letters of a unit count, so "8 gpu" would be eight billion.
    const isNumber = /^-?\d+ ?(?:[kmgtp]i?b?)?$/i.test(bound) && parseQuantity(bound) !== undefined;
    if (op.endsWith("Numeric") && !isNumber) {
      return `${key} needs a number without a fraction, such as 8 or 32GiB, not "${bound}"`;
    }
  }
}

/** Reads a selector that is not stored yet. With quotes, `a!="b"` would select everything. */
export function parseNewSelector(selector: string): LabelQuery {
  const query = parseSelector(selector);
  const problem = findLiteralSyntax(query);
  if (problem === undefined) return query;
  throw new CodedError("invalidArgument", `Cannot read selector "${selector}": ${problem}`);
}
