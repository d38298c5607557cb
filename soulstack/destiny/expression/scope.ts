// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The variables that an expression is evaluated with. Values are computed lazily, so the values
 * that only a skipped task needs are never computed.
 *
 * @module
 */

import { isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import type { Finding, SourcePosition } from "../finding.ts";
import { redactAll } from "../redaction.ts";
import type { Secrets } from "../secrets.ts";
import { fieldOf } from "../value.ts";
import type { EmptyValues } from "./empty_values.ts";
import type { Read } from "./parse.ts";

/**
 * A value without secrets, or a function that computes a value or its redacted form. For a map, only
 * the requested keys are needed.
 */
export type Binding = Value | ((keys?: readonly string[], isRedacted?: boolean) => Value);

/** The variables, secrets and time that an evaluation depends on. */
export interface Scope {
  readonly values: Readonly<Record<string, Binding>>;
  readonly secrets: Secrets;
  /** Whether expressions see placeholders for secrets. See `redaction.ts`. */
  readonly isRedacted?: boolean;
  readonly emptyValues?: EmptyValues | undefined;
  /** The start of the run: `now()` is the same wherever and whenever a task is rendered. */
  readonly nowMs: number;
  /** Returns a variable of `vars.yml`, even if the `vars` of a task hide it. */
  readonly fileVar?: (name: string, isRedacted?: boolean) => Value | undefined;
  /** Only in test cases: receives the errors about empty and out-of-range input values. */
  readonly tolerate?: ((finding: Finding) => void) | undefined;
  /** The paths that `vault()` may read if the input chooses the whole path. */
  readonly vaultScope?: readonly string[];
  /** The folders of secrets whose next segment names an incarnation, each with its `/`. */
  readonly incarnationFolders?: readonly string[];
}

/** Returns a scope with additional variables, which shadow existing variables of the same name. */
export function extend(scope: Scope, values: Scope["values"]): Scope {
  return { ...scope, values: { ...scope.values, ...values } };
}

export function redactedScope(scope: Scope): Scope {
  return { ...scope, isRedacted: true, emptyValues: undefined };
}

/** Returns the value of `mount/path#field`. @throws SourceError */
export function readSecret(scope: Scope, reference: string, place: SourcePosition): Value {
  const value = scope.secrets.resolve(reference, place);
  return scope.isRedacted ? redactAll(value, reference) : value;
}

/** Binds a value that may have secrets. Its redacted form is computed once, on demand. */
export function bindSecret(value: Value, redact: () => Value): Binding {
  let redacted: Value | undefined;
  return (_, isRedacted) => isRedacted ? redacted ??= redact() : value;
}

/** Creates a map whose values are computed on demand. */
export function lazyMap(
  all: () => Iterable<string>,
  find: (key: string, isRedacted?: boolean) => Value | undefined,
): (keys?: readonly string[], isRedacted?: boolean) => ValueMap {
  return (keys, isRedacted) =>
    Object.fromEntries([...keys ?? all()].flatMap((key) => {
      const value = find(key, isRedacted);
      return value === undefined ? [] : [[key, value]];
    }));
}

/** Returns the value of a variable. With `keys`, returns only those entries of a map. */
export function valueIn(
  scope: Scope,
  name: string,
  keys?: readonly string[],
  isRedacted = scope.isRedacted,
): Value {
  const { values } = scope;
  const binding = Object.hasOwn(values, name) ? values[name] ?? null : null;
  const value = typeof binding === "function" ? binding(keys, isRedacted) : binding;
  return keys !== undefined && isMap(value)
    ? lazyMap(() => keys, (key) => fieldOf(value, key))()
    : value;
}

/** Returns only the values that an expression reads. */
export function valuesFor(reads: readonly Read[], scope: Scope): ValueMap {
  return Object.fromEntries([...Map.groupBy(reads, ({ path }) => path[0])].map(([name, group]) => {
    const keys = group.flatMap(({ path }) => path[1] ?? []);
    return [name, valueIn(scope, name, keys.length === group.length ? keys : undefined)];
  }));
}
