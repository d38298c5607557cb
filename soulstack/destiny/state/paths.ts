// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and sets nested values of a state by path. Updates return a copy, so a failure leaves the
 * original state unchanged.
 *
 * @module
 */

import { isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { sourceError, type SourcePosition } from "../finding.ts";
import { fieldOf, fitsJson, mapOf, typeOf } from "../value.ts";

const MAX_KEYS = 64;
const MAX_ITERATIONS = 100_000;

/** Returns the value at a path. */
export function findAt(root: Value, path: readonly string[]): Value | undefined {
  return path.reduce<Value | undefined>(fieldOf, root);
}

/**
 * Returns a copy with `value` set at a path, creating missing maps. `undefined` deletes the key.
 */
export function withValueAt(
  root: Value,
  [key = "", ...rest]: readonly string[],
  value: Value | undefined,
  place: SourcePosition,
): ValueMap {
  if (rest.length > MAX_KEYS) {
    throw sourceError(place, "limit_exceeded", `A path may have at most ${MAX_KEYS} keys`);
  }
  if (root !== null && !isMap(root)) {
    throw sourceError(
      place,
      "type_mismatch",
      `"${key}" cannot be set in a value of type ${typeOf(root)}`,
    );
  }
  const next = rest.length === 0
    ? value
    : withValueAt(fieldOf(root, key) ?? null, rest, value, place);
  if (next !== undefined) return { ...mapOf(root), [key]: next };
  return Object.fromEntries(Object.entries(mapOf(root)).filter(([name]) => name !== key));
}

/** Returns the value, or throws if JSON cannot store it without loss. */
export function storable(value: Value, place: SourcePosition): Value {
  if (fitsJson(value)) return value;
  throw sourceError(
    place,
    "value_out_of_range",
    "A number must be finite and, if whole, below 2^53: use a string instead",
  );
}

/** Returns a function that counts and limits loop iterations, which multiply in nested loops. */
export function createIterationLimit(): (place: SourcePosition) => void {
  let turns = 0;
  return (place) => {
    if (++turns > MAX_ITERATIONS) {
      throw sourceError(
        place,
        "limit_exceeded",
        `Loops over a state may have at most ${MAX_ITERATIONS} iterations in total`,
      );
    }
  };
}
