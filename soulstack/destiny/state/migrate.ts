// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Migrates a stored state to the schema version of its service. Migration goes forward only, and
 * either succeeds completely or changes nothing.
 *
 * @module
 */

import type { ValueMap } from "../../../lib/lang/template/values.ts";
import { type Cell, renderCell, renderItems } from "../expression/cell.ts";
import { extend, type Scope } from "../expression/scope.ts";
import { findingsOf, SourceError, sourceError } from "../finding.ts";
import { moveSecretPaths } from "../redaction.ts";
import { Secrets } from "../secrets.ts";
import type { ServiceDefinition } from "../source/definition.ts";
import type { Transform } from "../source/migrations.ts";
import { createIterationLimit, findAt, storable, withValueAt } from "./paths.ts";
import { traceChange, type Traced } from "../input/references.ts";

/** @throws SourceError `migration_failed`. */
export function migrateState(
  service: ServiceDefinition,
  before: Traced,
  version: number,
  secrets: Secrets = new Secrets(() => undefined),
): Traced {
  const { stateVersion, migrations, place } = service;
  if (version > stateVersion) {
    throw sourceError(
      place,
      "migration_failed",
      `The state has schema version ${version}, but the service uses version ${stateVersion}: use a newer version of the service`,
    );
  }
  try {
    const scope = { values: {}, secrets, nowMs: 0 };
    let state = before;
    for (let from = version; from < stateVersion; from++) {
      const limit = createIterationLimit();
      for (const step of migrations.get(from) ?? []) {
        const after = transform(state.value, [step], scope, limit);
        state = traceChange(state, after, (marked) => applyMigration(marked, [step]));
      }
    }
    service.checkState(state.value);
    const secretPaths = moveSecretPaths(before.value, before.secretPaths ?? [], state.value);
    return { ...state, ...secretPaths.length > 0 && { secretPaths } };
  } catch (error) {
    throw new SourceError(
      findingsOf(error).map((finding) => ({
        ...finding,
        message: secrets.mask(finding.message),
        code: "migration_failed",
      })),
    );
  }
}

/** Applies the steps of one migration, without checking the schema. @throws SourceError */
export function applyMigration(before: ValueMap, steps: readonly Transform[]): ValueMap {
  return transform(before, steps, { values: {}, secrets: new Secrets(() => undefined), nowMs: 0 });
}

function transform(
  before: ValueMap,
  steps: readonly Transform[],
  outer: Scope,
  turn = createIterationLimit(),
): ValueMap {
  return steps.reduce((state, step) => {
    const scope = extend(outer, { state });
    if (step.kind === "foreach") {
      return renderItems(step.items, scope).reduce((sofar, [, item]) => {
        turn(step.items.node.place);
        return transform(sofar, step.steps, extend(scope, { [step.as]: item }), turn);
      }, state);
    }
    const [path, { place }] = [keysOf(step.path, scope), step.path.node];
    if (step.kind === "set") {
      return withValueAt(state, path, storable(renderCell(step.value, scope), place), place);
    }
    const value = findAt(state, path);
    if (value === undefined) return state;
    const rest = withValueAt(state, path, undefined, place);
    if (step.kind === "delete") return rest;
    const to = keysOf(step.to, scope);
    if (findAt(rest, to) === undefined) return withValueAt(rest, to, value, place);
    throw sourceError(
      step.to.node.place,
      "migration_failed",
      `state.${to.join(".")} already exists: delete it first`,
    );
  }, before);
}

/** Splits a path at its literal dots only, so a host name from an expression stays one key. */
function keysOf(cell: Cell, scope: Scope): string[] {
  const keys = [""];
  for (const part of cell.kind === "text" ? cell.parts : [cell.node.written]) {
    const [first, ...others] = typeof part === "string"
      ? part.split(".")
      : [String(renderCell({ ...cell, kind: "text", parts: ["", part] }, scope))];
    keys.push(`${keys.pop()}${first}`, ...others);
  }
  return keys.slice(1);
}
