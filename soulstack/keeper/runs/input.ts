// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads, merges and stores the input that an incarnation (service instance) keeps. @module */

import type { JsonObject } from "@bufbuild/protobuf";
import type { ValueMap } from "../../../lib/lang/template/values.ts";
import type { Contract } from "../../destiny/input/field.ts";
import { mergeInput } from "../../destiny/input/merge.ts";
import { CONVERGE, currentInput, type StoredInput } from "../../destiny/input/stored.ts";
import type { ServiceDefinition } from "../../destiny/source/definition.ts";
import type { Scenario } from "../../destiny/source/scenario.ts";
import { withoutPublicInput } from "../../destiny/state/infer_secret_paths.ts";
import type { Traced } from "../../destiny/input/references.ts";
import { fieldOf, fromJson, mapOf, showValue, toJson } from "../../destiny/value.ts";
import type { Seal } from "../ledger/seal.ts";
import type { Incarnation } from "../store/incarnations.ts";
import { editVersion, versionOf } from "./versions.ts";

export function valuesOf(json: JsonObject): ValueMap {
  return mapOf(fromJson(json));
}

export function stateOf({ state, references, secretPaths }: Incarnation): Traced {
  return { value: valuesOf(state), references, secretPaths };
}

/** Returns the parts of the state that a run of this service must treat as secrets. */
export function secretPathsOf(
  { state, secretPaths, hasFormerState }: Incarnation,
  service: ServiceDefinition,
): Incarnation["secretPaths"] {
  return hasFormerState ? withoutPublicInput(service, valuesOf(state), secretPaths) : secretPaths;
}

export function storedInputOf({ appliedInput, newerState }: Incarnation): StoredInput {
  return { applied: valuesOf(appliedInput), newerState };
}

/** Returns the values that an incarnation has for the fields of a scenario. */
export function inputOf(incarnation: Incarnation, contract: Contract): ValueMap {
  return currentInput(contract, storedInputOf(incarnation), stateOf(incarnation));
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

/** Whether an incarnation keeps the input of a scenario for later runs. */
export function keepsInputOf(incarnation: Incarnation, { name, creates }: Scenario): boolean {
  return creates || name === CONVERGE || name === incarnation.created_scenario;
}

function ownerOf({ name, created_at }: Incarnation, scenario: Scenario): string {
  return `${name} ${created_at.getTime()} ${scenario.name} input`;
}

/** Returns the version of the incarnation's input for a scenario. */
export function inputVersionOf(seal: Seal, incarnation: Incarnation, scenario: Scenario): string {
  return versionOf(seal, ownerOf(incarnation, scenario), inputOf(incarnation, scenario.input));
}

/** Returns the incarnation's input for a scenario, with an operator's changes to `version`. */
export function changedInputOf(
  seal: Seal,
  incarnation: Incarnation,
  scenario: Scenario,
  { changes, version }: { readonly changes: JsonObject; readonly version: string | undefined },
): JsonObject {
  const merged = editVersion(
    seal,
    ownerOf(incarnation, scenario),
    { version, current: inputOf(incarnation, scenario.input) },
    (opened) => mergeInput(scenario, opened, valuesOf(changes)),
  );
  return toJson(merged) as JsonObject;
}
