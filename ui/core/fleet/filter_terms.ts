// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The syntax that the filters of machines and clusters share. A filter is a label selector with
 * additions: words, fields, wildcards, quotes, and spaces between terms. Its label terms are read and
 * matched by the server's code.
 *
 * An invalid filter matches nothing, so that a typo never selects more.
 *
 * @module
 */

import { formatError } from "../../../lib/base/errors.ts";
import { labelsMatch, type LabelTerm } from "../../../lib/cosi/state/label_query.ts";
import { parseNewSelector, parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import {
  findFilterSyntax,
  findMissingUnit,
  type IsInUse,
  labelsInUse,
  quantityOf,
} from "../../../resources/machine/class_selector.ts";

/** Something with labels. */
export interface Labelled {
  readonly labels: Readonly<Record<string, string>>;
}

/** Whether a row matches. */
export type Test<R> = (row: R) => boolean;

/** A parsed filter. */
export interface Filter<R> {
  readonly matches: Test<R>;
  readonly problem?: string;
  /** Each term as it is written, and as a selector spells it if it can. */
  readonly terms: readonly { readonly text: string; readonly selector: string | undefined }[];
}

/** The prefix of system labels. */
export const SYSTEM_LABEL_PREFIX = "omni.sidero.dev/";

const MAX_LENGTH = 4_000;

const QUOTED = String.raw`"(?:[^"\\]|\\.)*"?`;
/** A comma separates alternatives, unless another term follows it, as in label selectors. */
const VALUE = String
  .raw`(?:${QUOTED}|[^\s",]|,(?=[^\s!])(?![\w./-]+(?:\s*(?:!=|[=<>])|:|\s+(?:not)?in\s*\()))*`;
/** A list, as in `site in (a, b)`, is the sign of a term without a value. */
const LIST = String.raw`\s+(?:not)?in\s*\([^()]*\)?`;
const KEY = String.raw`${QUOTED}|[\w./-]+`;
const TERM = new RegExp(
  String.raw`(!?)(?:([\w./-]+)(${LIST})|(?:(${KEY})(:|\s*(?:[!=<>]=|[=<>]))\s*)?(${VALUE}))`,
  "gs",
);

/** Quotes a value so that a filter matches it literally. */
export function literal(value: string): string {
  return /^[\w./-]+$/.test(value)
    ? value
    : `"${value.replace(/["\\]/g, "\\$&").replaceAll("\n", "\\n")}"`;
}

/** The text that {@linkcode literal} has quoted. */
export function unquote(text: string): string {
  return text.startsWith('"')
    ? text.replace(/\\(.)|"/gs, (_, sign = "") => sign === "n" ? "\n" : sign)
    : text;
}

/** Matches a wildcard pattern without a regular expression, which could hang on many `*`. */
function hasParts(text: string, parts: readonly string[]): boolean {
  const [first = "", last = ""] = [parts[0], parts.at(-1)];
  if (parts.length === 1) return text === first;
  let at = first.length;
  for (const part of parts.slice(1, -1)) {
    const found = text.indexOf(part, at);
    if (found < 0) return false;
    at = found + part.length;
  }
  return text.startsWith(first) && text.endsWith(last) && at <= text.length - last.length;
}

/** The parts of a value between its commas. */
export function alternatives(value: string): string[] {
  return value.match(new RegExp(`${QUOTED}|[^,"]+`, "gs")) ?? [""];
}

/** A test of texts against alternatives, which may have wildcards. */
export function oneOf(
  value: string,
  { isPart = false, takesQuotedPart = false } = {},
): Test<string> {
  const patterns = alternatives(value).map((one) => {
    const isQuoted = one.startsWith('"');
    const parts = isQuoted ? [unquote(one)] : one.split("*");
    return (isQuoted ? takesQuotedPart : isPart) ? ["", ...parts, ""] : parts;
  });
  return (text) => patterns.some((parts) => hasParts(text, parts));
}

/** The test of a term, and its spelling as a selector if it has one. */
interface Term<R> {
  readonly test: Test<R>;
  readonly selector?: string;
}

function ofLabelTerms(terms: readonly LabelTerm[], selector: string): Term<Labelled> {
  const queries = [{ terms }];
  return { test: ({ labels }) => labelsMatch(queries, labels), selector };
}

/** Reads a comparison or a list, as in `cores>=16` or `site in (north, south)`. */
function ofSelector(selector: string, isNegated: boolean): Term<Labelled> | string {
  try {
    const { terms } = parseNewSelector(selector);
    const { test } = ofLabelTerms(terms, selector);
    return terms.map(findMissingUnit).find(Boolean) ??
      (isNegated ? { test: (row) => !test(row) } : { test, selector });
  } catch (error) {
    return formatError(error);
  }
}

function ofLabel(
  name: string,
  sign: string,
  value: string,
  isNegated: boolean,
  isInUse: IsInUse,
): Term<Labelled> | string {
  const isComparison = /^[<>]/.test(sign);
  const key = isComparison && quantityOf(name, isInUse) || name;
  if (key === name && isInUse(SYSTEM_LABEL_PREFIX + key) && !isInUse(key)) {
    return `No label is named ${key}: write ${SYSTEM_LABEL_PREFIX}${key} instead`;
  }
  if (isComparison) return ofSelector(key + sign + value, isNegated);
  if (sign.includes("(")) return ofSelector(`${key} ${sign}`, isNegated);
  const invert = isNegated !== sign.includes("!");
  const written = alternatives(value);
  if (written.some((one) => one.includes("*") && !one.startsWith('"'))) {
    const matches = oneOf(value);
    return {
      test: ({ labels }) => (Object.hasOwn(labels, key) && matches(labels[key] ?? "")) !== invert,
    };
  }
  const values = written.map(unquote);
  const list = `${key} ${invert ? "notin" : "in"} (${values.join(", ")})`;
  // A selector would read the word after the comma as the name of a label.
  const stray = written.slice(1).find((one) => !one.startsWith('"') && !isInUse(key, one));
  if (stray !== undefined) {
    return `Nothing has the label ${key}=${stray}: write ${list}, or put a space before another term`;
  }
  const isPlain = values.length === 1 && !/\s/.test(values[0] ?? "");
  const selector = isPlain ? `${key}${invert ? "!=" : "="}${values[0]}` : list;
  return ofLabelTerms([{ key, op: "in", values, invert }], selector);
}

/** Reads text that a class would accept, if it compares labels, and has no words or short names. */
function asSelector(text: string, isInUse: IsInUse): Term<Labelled> | string | undefined {
  try {
    const { terms } = parseSelector(text);
    const isOfLabels = terms.some(({ op }) => op !== "exists") &&
      terms.every(({ key, op }) =>
        isInUse(key) || op !== "exists" && !isInUse(SYSTEM_LABEL_PREFIX + key)
      );
    if (!isOfLabels || findFilterSyntax(text, isInUse)) return undefined;
    // If these words were meant as further terms, they would be ignored.
    const { key, values } = terms.find(({ key, op, invert, values: [value = ""] }) =>
      op === "equal" && invert && /\s/.test(value) && !isInUse(key, value)
    ) ?? {};
    return key === undefined
      ? ofLabelTerms(terms, text)
      : `Nothing has the label ${key}=${values}: put a comma between terms, or write ${key} notin (${values})`;
  } catch {
    return undefined;
  }
}

/**
 * Parses a filter of these rows, whose labels decide what a space or a comma in a value means.
 *
 * @param testOf The test of a word or a field without its negation, or an error message. It returns
 *   nothing for a label.
 */
export function parseTerms<R extends Labelled>(
  text: string,
  rows: readonly Labelled[],
  testOf: (key: string | undefined, sign: string, value: string) => Test<R> | string | undefined,
): Filter<R> {
  const refuse = (problem: string): Filter<R> => ({ matches: () => false, problem, terms: [] });
  if (text.length > MAX_LENGTH) return refuse(`A filter has at most ${MAX_LENGTH} characters`);
  const isInUse = labelsInUse(() => rows);
  const read = (not: string, key: string | undefined, sign: string, value: string) => {
    const isExistence = sign === ":" && key?.toLowerCase() === "label";
    if (isExistence) {
      const name = unquote(value);
      const full = SYSTEM_LABEL_PREFIX + name;
      const label = !isInUse(name) && isInUse(full) ? full : name;
      return ofLabelTerms(
        [{ key: label, op: "exists", values: [], invert: not !== "" }],
        not + label,
      );
    }
    const test = testOf(key, sign, value);
    if (test === undefined) return ofLabel(unquote(key ?? ""), sign, value, not !== "", isInUse);
    if (typeof test === "string") return test;
    return { test: (not === "!") === sign.includes("!") ? test : (row: R) => !test(row) };
  };
  const terms: (Term<R> & { readonly text: string })[] = [];
  for (const found of text.matchAll(TERM)) {
    const [whole, not = "", listed, list, compared, operator, value = ""] = found;
    const [key, sign] = [listed ?? compared, list ?? operator ?? ""];
    if (key === undefined && value === "") continue;
    const rest = text.slice(found.index).trim();
    const selector = asSelector(rest, isInUse);
    const term = selector ?? read(not, key, sign.trim(), value);
    if (typeof term === "string") return refuse(term);
    terms.push({ ...term, text: selector ? rest : whole });
    if (selector) break;
  }
  return {
    matches: (row) => terms.every(({ test }) => test(row)),
    terms: terms.map(({ text, selector }) => ({ text, selector })),
  };
}

/** The terms of a filter as they were written. */
export function termsOf(text: string): string[] {
  return text.slice(0, MAX_LENGTH + 1).match(TERM)?.filter(Boolean) ?? [];
}
