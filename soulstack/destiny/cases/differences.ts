// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes how a value differs from the expected value. @module */

import { isList, isMap, type Value } from "../../../lib/lang/template/values.ts";
import { fieldOf, showValue } from "../value.ts";

/** An expected value that matches any value. */
const PRESENT = "<present>";

const MAX_SHOWN = 200;

function show(value: Value | undefined, from: number): string {
  if (value === undefined) return "nothing";
  const text = showValue(value).slice(from);
  return `${from > 0 ? "…" : ""}${text.slice(0, MAX_SHOWN)}${text.length > MAX_SHOWN ? "…" : ""}`;
}

/** Returns one line for each path at which the values differ. */
export function listDifferences(
  path: string,
  expected: Value | undefined,
  actual: Value | undefined,
): string[] {
  if (expected === undefined || actual === undefined) {
    return [`${path}: expected ${show(expected, 0)}, got ${show(actual, 0)}`];
  }
  if (isMap(expected) && isMap(actual)) {
    return Object.keys({ ...expected, ...actual }).flatMap((key) =>
      listDifferences(`${path}.${key}`, fieldOf(expected, key), fieldOf(actual, key))
    );
  }
  if (isList(expected) && isList(actual) && expected.length === actual.length) {
    return expected.flatMap((item, at) => listDifferences(`${path}[${at}]`, item, actual[at]));
  }
  const [wanted, got] = [showValue(expected), showValue(actual)];
  if (expected === PRESENT || wanted === got) return [];
  // Long texts are shown from shortly before their first difference.
  let at = 0;
  while (wanted[at] === got[at]) at++;
  const from = at < MAX_SHOWN / 2 ? 0 : at - MAX_SHOWN / 4;
  return [`${path}: expected ${show(expected, from)}, got ${show(actual, from)}`];
}

/** Compares only the keys that `expected` has. Their values must be equal as a whole. */
export function listSubsetDifferences(path: string, expected: Value, actual: Value): string[] {
  return Object.entries(isMap(expected) ? expected : {}).flatMap(([key, value]) =>
    listDifferences(`${path}.${key}`, value, fieldOf(actual, key))
  );
}
