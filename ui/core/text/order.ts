// SPDX-License-Identifier: AGPL-3.0-or-later

/** Natural sort order: `node-9` comes before `node-10`. @module */

let collator: Intl.Collator | undefined;

/** What `codeAt` returns after the last character. */
const END = -1;
const [HYPHEN, DOT, ZERO, NINE, LOWER_A, LOWER_Z] = [45, 46, 48, 57, 97, 122];

function codeAt(text: string, at: number): number {
  return at < text.length ? text.charCodeAt(at) : END;
}

function isDigit(code: number): boolean {
  return code >= ZERO && code <= NINE;
}

/** Whether a collator orders this character by its code: the characters of host names do. */
function isPlain(code: number): boolean {
  return code >= LOWER_A && code <= LOWER_Z || isDigit(code) || code === HYPHEN || code === DOT ||
    code === END;
}

/** Reads a run of digits. Returns NaN if the number is too large to be exact. */
function numberAt(text: string, at: number): number {
  let value = 0;
  for (; isDigit(codeAt(text, at)); at++) value = 10 * value + codeAt(text, at) - ZERO;
  return Number.isSafeInteger(value) ? value : NaN;
}

/** Compares texts by their first difference. Returns 0 or NaN if that does not decide. */
function compareFirstDifference(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  let at = 0;
  while (at < length && a.charCodeAt(at) === b.charCodeAt(at)) at++;
  let numberStart = at;
  while (numberStart > 0 && isDigit(a.charCodeAt(numberStart - 1))) numberStart--;
  const left = codeAt(a, at);
  const right = codeAt(b, at);
  if (!isPlain(left) || !isPlain(right)) return 0;
  const isInNumber = numberStart < at
    ? isDigit(left) || isDigit(right)
    : isDigit(left) && isDigit(right);
  return isInNumber ? numberAt(a, numberStart) - numberAt(b, numberStart) : left - right;
}

/**
 * Compares texts, with runs of digits as numbers. Host names rarely need the collator, which takes
 * 100 ms to sort 10,000 of them.
 */
export function compareNames(a: string, b: string): number {
  if (a === b) return 0;
  return compareFirstDifference(a, b) ||
    (collator ??= new Intl.Collator("en", { numeric: true })).compare(a, b);
}

/** A stable sort that compares only distinct keys, because thousands of rows often share a few. */
export function sortedBy<R>(
  rows: readonly R[],
  keyOf: (row: R) => string | number,
  isDescending = false,
): R[] {
  const groups = Map.groupBy(rows, keyOf);
  const keys = [...groups.keys()].sort((a, b) =>
    typeof a === "number" && typeof b === "number" ? a - b : compareNames(String(a), String(b))
  );
  const sorted: R[] = [];
  for (const key of isDescending ? keys.reverse() : keys) {
    for (const row of groups.get(key) ?? []) sorted.push(row);
  }
  return sorted;
}
