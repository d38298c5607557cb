// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracks which values come from secrets. Each variable has a redacted form, in which placeholders
 * stand for the secrets that were declared: references, secret input fields and secret results. A
 * value is secret where it differs from the same value computed from the redacted variables.
 *
 * This decides the modes of files and the identity of work. Searching text only masks output.
 *
 * @module
 */

import { REDACTED } from "../../lib/base/redact.ts";
import { isList, isMap, type Value, type ValueMap } from "../../lib/lang/template/values.ts";
import { fieldOf, mapScalars, showValue, textsOf } from "./value.ts";

/** The keys that lead to a part of a value. An index of a list is written as a string. */
export type Path = readonly string[];

/** It names the reference, so that two secrets differ, and a new value of one secret does not. */
function placeholderOf(reference = ""): string {
  return `${REDACTED}(${reference})`;
}

/** Null, booleans and blank strings reveal nothing, and conditions depend on them. */
function isNeverSecret(value: Value): boolean {
  return value === null || typeof value === "boolean" || typeof value === "string" && !value.trim();
}

/** Returns the redacted form of a value that is secret as a whole. */
export function redactAll(value: Value, reference?: string): Value {
  return mapScalars(value, (each) => isNeverSecret(each) ? each : placeholderOf(reference));
}

function haveSameKeys(value: Value, other: Value): boolean {
  if (isList(value)) return isList(other) && value.length === other.length;
  if (!isMap(value) || !isMap(other)) return false;
  const keys = Object.keys(value);
  return keys.length === Object.keys(other).length &&
    keys.every((key) => Object.hasOwn(other, key));
}

/** Returns a part of a redacted value. If a secret decides the keys, every part is secret. */
export function partOf(redacted: Value, key: string): Value {
  const part = isList(redacted) ? redacted[Number(key)] : fieldOf(redacted, key);
  return part === undefined ? placeholderOf() : part;
}

export function partAt(value: Value, path: Path): Value {
  return path.reduce(partOf, value);
}

function mapParts(value: Value, change: (part: Value, key: string) => Value): Value {
  if (isList(value)) return value.map((item, index) => change(item, String(index)));
  if (!isMap(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, change(item, key)]));
}

export function hasSecret(value: Value, redacted: Value): boolean {
  if (Object.is(value, redacted)) return false;
  return !haveSameKeys(value, redacted) ||
    Object.entries(value ?? {}).some(([key, part]) => hasSecret(part, partOf(redacted, key)));
}

/**
 * Returns the redacted form of a value, given what the redacted variables have produced, or
 * `undefined` if that has failed. It has the keys of the value, or is one placeholder.
 */
export function reconcile(value: Value, produced: Value | undefined): Value {
  if (value === produced || isNeverSecret(value)) return value;
  if (produced === undefined) return placeholderOf();
  if (typeof value !== "object") return typeof produced === "object" ? placeholderOf() : produced;
  if (!haveSameKeys(value, produced)) return placeholderOf();
  return mapParts(value, (part, key) => reconcile(part, partOf(produced, key)));
}

/** Lists the secret parts of a value, so that a later run can redact it again. */
export function listSecretPaths(value: Value, redacted: Value): Path[] {
  if (!hasSecret(value, redacted)) return [];
  if (!haveSameKeys(value, redacted)) return [[]];
  return Object.entries(value ?? {}).flatMap(([key, part]) =>
    listSecretPaths(part, partOf(redacted, key)).map((path) => [key, ...path])
  );
}

export function redactPaths(value: Value, paths: readonly Path[]): Value {
  if (paths.length === 0) return value;
  if (paths.some(({ length }) => length === 0)) return reconcile(value, undefined);
  const byKey = Map.groupBy(paths, ([key]) => key);
  return mapParts(
    value,
    (part, key) => redactPaths(part, byKey.get(key)?.map((path) => path.slice(1)) ?? []),
  );
}

/** Returns the strings and numbers at these paths. */
export function secretsAt(value: Value, paths: readonly Path[]): string[] {
  return paths.flatMap((path) => textsOf(partAt(value, path))).filter((text) => text.trim());
}

/**
 * Lists the parts of a stored state that contain one of these secrets. It is only for a state whose
 * paths are not known, such as one that 0.7.0 or earlier has stored.
 */
export function findSecretPaths(state: ValueMap, secrets: readonly string[]): Path[] {
  const redact = (each: Value) =>
    secrets.some((text) => String(each).includes(text)) ? redactAll(each) : each;
  return listSecretPaths(state, mapScalars(state, redact));
}

/** Finds the secret parts of a state again after a migration, which may move them. */
export function moveSecretPaths(before: ValueMap, paths: readonly Path[], after: ValueMap): Path[] {
  const isUnmoved = ([name = ""]: Path) =>
    showValue(fieldOf(before, name) ?? null) === showValue(fieldOf(after, name) ?? null);
  return [
    ...paths.filter(isUnmoved),
    ...findSecretPaths(after, secretsAt(before, paths)).filter((path) => !isUnmoved(path)),
  ];
}
