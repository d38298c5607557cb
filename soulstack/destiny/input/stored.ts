// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The input that an incarnation (service instance) keeps between runs, on a Keeper or in a state
 * file. `converge` and a drift check start from it, so they agree on the desired state.
 *
 * @module
 */

import { REDACTED } from "../../../lib/base/redact.ts";
import { isList, isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { asInput, isReference, type Traced, withReferences } from "./references.ts";
import { fieldOf, showValue } from "../value.ts";
import { violationsOf } from "./check.ts";
import type { Contract, Field } from "./field.ts";
import { fillIn, mapValues, schemaAt } from "./merge.ts";

/** The scenario that brings the hosts into the stored state, and whose dry run checks for drift. */
export const CONVERGE = "converge";

const OTHER_SHAPE = ["type_mismatch", "unknown_key", "missing_required_field"];

export interface StoredInput {
  /** The input of the last complete run of `converge` or of a create scenario. */
  readonly applied: ValueMap;
  /** The fields of the state that other runs have changed since. */
  readonly newerState: readonly string[];
}

/**
 * Returns the values that an incarnation has for the fields of a scenario. The state's field of the
 * same name counts if it is newer than the applied input, or the only value. A state may keep
 * something else under that name, such as the names of a list of users, which then does not count.
 */
export function currentInput(
  contract: Contract,
  { applied, newerState }: StoredInput,
  traced: Traced,
): ValueMap {
  const state = asInput(contract, traced);
  const entries = [...contract].flatMap(([name, field]) => {
    const [given, reached] = [fieldOf(applied, name), fieldOf(state, name)];
    if (reached !== undefined && (given === undefined || newerState.includes(name))) {
      const value = fillIn(field, given, reached, () => true);
      // The only value is not silently replaced by the default because it breaks a limit.
      const counts = violationsOf(field, value, name).every(({ code }) =>
        (given ?? null) === null && !OTHER_SHAPE.includes(code)
      );
      if (counts) return [[name, value] as const];
    }
    return given === undefined ? [] : [[name, given] as const];
  });
  return Object.fromEntries(entries);
}

/** Lists the fields of the state that a run has changed. */
export function changedFields(earlier: Traced, later: Traced): string[] {
  const [before, after] = [withReferences(earlier), withReferences(later)];
  const show = (state: ValueMap, name: string) => showValue(fieldOf(state, name) ?? null);
  return Object.keys({ ...before, ...after }).filter((name) =>
    show(before, name) !== show(after, name)
  );
}

/**
 * Returns the stored input after a complete run. `run` is given if the incarnation keeps its input;
 * the fields that only another scenario declares stay. What `converge` itself writes to the state
 * is its result, and does not become its next input.
 */
export function storedInputAfter(
  { applied, newerState }: StoredInput,
  changed: readonly string[],
  run?: { readonly scenario: string; readonly input: ValueMap; readonly fields: readonly string[] },
): StoredInput {
  const isKept = (name: string) => !run?.fields.includes(name);
  const kept = Object.entries(applied).filter(([name]) => isKept(name));
  const results = run?.scenario === CONVERGE ? changed.filter((name) => !isKept(name)) : [];
  return {
    applied: {
      ...Object.fromEntries([...kept, ...results.map((name) => [name, null])]),
      ...run?.input,
    },
    newerState: [...new Set([...newerState, ...changed])].filter(isKept),
  };
}

/** Replaces the values of secret fields, for a place that is not encrypted. References stay. */
export function withoutSecrets(contract: Contract, input: ValueMap): ValueMap {
  const redact = (field: Field | undefined, value: Value): Value => {
    if (field === undefined || value === null || value === "" || isReference(value)) return value;
    if (field.isSecret) return REDACTED;
    if (isList(value)) return value.map((item) => redact(field.items, item));
    if (!isMap(value)) return value;
    return mapValues(value, (item, key) => redact(schemaAt(field, key), item));
  };
  return mapValues(input, (value, name) => redact(contract.get(name), value));
}
