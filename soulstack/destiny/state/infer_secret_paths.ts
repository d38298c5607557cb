// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Migrates a state of 0.7.0 or earlier, which does not say which of its values are secrets. What the
 * `state_changes` of the scenarios read tells which are.
 *
 * @module
 */

import { isList, isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import type { Cell } from "../expression/cell.ts";
import type { Read } from "../expression/parse.ts";
import { schemaAt } from "../input/merge.ts";
import { redactInput } from "../input/redact_input.ts";
import { listSecretPaths, partOf, type Path, redactAll } from "../redaction.ts";
import type { ServiceDefinition } from "../source/definition.ts";
import type { Scenario } from "../source/scenario.ts";
import { fieldsOf, type StateChange } from "../source/state_changes.ts";
import { fieldOf } from "../value.ts";

/** Returns the secret parts of a value that an expression has taken from this variable. */
function pathsOfRead(scenario: Scenario, { path }: Read, value: Value): Path[] {
  const [variable, name = "", ...keys] = path;
  if (variable === "compute" || variable === "vars") {
    const cell = keys.reduce(
      (outer, key) => outer?.kind === "map" ? outer.entries.get(key) : outer,
      scenario[variable].get(name),
    );
    return pathsOfCell(scenario, cell, value);
  }
  const field = keys.reduce(
    (outer, key) => outer?.isSecret ? outer : schemaAt(outer, key),
    variable === "input" ? scenario.input.get(name) : undefined,
  );
  if (field === undefined) return [];
  return listSecretPaths(
    value,
    partOf(redactInput(new Map([[name, field]]), { [name]: value }), name),
  );
}

function pathsOfCell(scenario: Scenario, cell: Cell | undefined, value: Value): Path[] {
  const whole = () => listSecretPaths(value, redactAll(value));
  switch (cell?.kind) {
    case "secret":
      return whole();
    case "text":
      return cell.parts.filter((part) => typeof part !== "string").flatMap(({ parsed }) =>
        parsed.calls.some(({ name }) => name === "vault")
          ? whole()
          : parsed.reads.flatMap((read) => pathsOfRead(scenario, read, value))
      );
    case "list":
      return cell.items.flatMap((item, index) =>
        below(value, [String(index)], (part) => pathsOfCell(scenario, item, part))
      );
    case "map":
      return [...cell.entries].flatMap(([key, entry]) =>
        below(value, [key], (part) => pathsOfCell(scenario, entry, part))
      );
    default:
      return [];
  }
}

/** Searches the part of a value at a path, if it exists. */
function below(value: Value, [key, ...rest]: Path, search: (part: Value) => Path[]): Path[] {
  if (key === undefined) return search(value);
  const part = isList(value) ? value[Number(key)] : fieldOf(value, key);
  return part === undefined ? [] : below(part, rest, search).map((path) => [key, ...path]);
}

function pathsOfChange(scenario: Scenario, change: StateChange, state: ValueMap): Path[] {
  if (change.kind === "foreach") {
    return change.steps.flatMap((step) => pathsOfChange(scenario, step, state));
  }
  const ofValue = (value: Value): Path[] => [
    ...pathsOfCell(scenario, change.value, value),
    ...[...change.patch ?? []].flatMap(([path, cell]) =>
      below(value, path.split("."), (part) => pathsOfCell(scenario, cell, part))
    ),
  ];
  return below(state, change.field.split("."), (field) => {
    if (change.kind === "set") return ofValue(field);
    const keys = isList(field) || isMap(field) ? Object.keys(field) : [];
    return keys.flatMap((key) => below(field, [key], ofValue));
  });
}

/** Lists the values that a scenario takes from a secret input field or from Vault. */
export function inferSecretPaths({ scenarios }: ServiceDefinition, state: ValueMap): Path[] {
  const paths = [...scenarios.values()].flatMap((scenario) =>
    scenario.stateChanges.flatMap(({ change }) => pathsOfChange(scenario, change, state))
  );
  return [...new Map(paths.map((path) => [JSON.stringify(path), path])).values()];
}

/** Whether a change sets a field to the input field of the same name, and to nothing else. */
function copiesInput(change: StateChange, name: string): boolean {
  if (change.kind !== "set" || change.value?.kind !== "text") return false;
  return change.value.parts.every((part) =>
    typeof part !== "string" &&
    part.parsed.reads.every(({ path }) => path.join(".") === `input.${name}`)
  );
}

/**
 * A Keeper has found the `suspected` values by the texts of its secrets, which can be ordinary words.
 * Leaves out the fields that are only ever copied from an input field without a secret.
 */
export function withoutPublicInput(
  service: ServiceDefinition,
  state: ValueMap,
  suspected: readonly Path[],
): Path[] {
  const changes = [...service.scenarios.values()]
    .flatMap(({ stateChanges }) => stateChanges.map(({ change }) => change));
  const declared = new Set(inferSecretPaths(service, state).map(([name]) => name));
  return suspected.filter(([name = ""]) => {
    const writers = changes.filter((change) => fieldsOf(change).includes(name));
    return declared.has(name) || typeof fieldOf(state, name) === "object" || writers.length === 0 ||
      !writers.every((change) => copiesInput(change, name));
  });
}
