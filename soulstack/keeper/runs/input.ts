// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads, merges and stores the input that an incarnation (service instance) keeps. @module */

import type { JsonObject } from "@bufbuild/protobuf";
import type { ValueMap } from "../../../lib/lang/template/values.ts";
import type { Contract } from "../../destiny/input/field.ts";
import { mergeInput } from "../../destiny/input/merge.ts";
import { currentInput, type StoredInput } from "../../destiny/input/stored.ts";
import type { Scenario } from "../../destiny/source/scenario.ts";
import { fieldOf, fromJson, mapOf, showValue, toJson } from "../../destiny/value.ts";
import type { Incarnation } from "../store/incarnations.ts";

export function valuesOf(json: JsonObject): ValueMap {
  return mapOf(fromJson(json));
}

export function storedInputOf({ appliedInput, newerState }: Incarnation): StoredInput {
  return { applied: valuesOf(appliedInput), newerState };
}

/** Returns the values that an incarnation has for the fields of a scenario. */
export function inputOf(incarnation: Incarnation, contract: Contract): ValueMap {
  return currentInput(contract, storedInputOf(incarnation), valuesOf(incarnation.state));
}

/** Whether `converge` without input would run with other values than these. */
export function isOtherInput(
  incarnation: Incarnation,
  contract: Contract,
  input: JsonObject,
): boolean {
  const [current, given] = [inputOf(incarnation, contract), valuesOf(input)];
  return [...contract].some(([name, field]) => {
    const stored = fieldOf(current, name) ?? field.default ?? null;
    const value = fieldOf(given, name) ?? field.default ?? null;
    return !(stored === null && field.isRequired) && showValue(stored) !== showValue(value);
  });
}

/** Returns the incarnation's input for a scenario, with an operator's changes. */
export function changedInputOf(
  incarnation: Incarnation,
  scenario: Scenario,
  changes: JsonObject,
): JsonObject {
  const merged = mergeInput(scenario, inputOf(incarnation, scenario.input), valuesOf(changes));
  return toJson(merged) as JsonObject;
}
