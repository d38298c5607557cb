// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compares what a command returns in two releases. The exit codes must be equal. If the earlier
 * release prints JSON, each of its fields must keep its type and its value; fields may be added.
 * Other output is for people, and may change.
 *
 * @module
 */

/** What one command of a script has returned. */
export interface Result {
  readonly command: string;
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Paths are those of `jq`, without indexes: `.[].metadata.id`. A stream of values is a list. */
export interface Tolerance {
  /** Paths whose values differ from run to run. They must keep their types. */
  readonly values: RegExp;
  /** Paths of lists whose items may be added to and reordered. */
  readonly lists: RegExp;
}

/** A difference that a script can notice. */
export interface Difference {
  /** The path of a field, or `exit code`. */
  readonly path: string;
  readonly before: unknown;
  readonly after: unknown;
}

/** Returns every way in which `after` breaks a script that was written for `before`. */
export function compareResults(before: Result, after: Result, tolerance: Tolerance): Difference[] {
  const output = parseOutput(before.stdout);
  return [
    ...before.code === after.code
      ? []
      : [{ path: "exit code", before: before.code, after: after.code }],
    ...output === undefined ? [] : compareValues("", output, parseOutput(after.stdout), tolerance),
  ];
}

function parseOutput(text: string): unknown {
  const value = parseJson(text);
  if (value !== undefined) return value;
  const lines = text.trim().split(/\n(?=[{[])/).map(parseJson);
  return lines.includes(undefined) ? undefined : lines;
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function typeOf(value: unknown): string {
  if (value === null) return "null";
  return Array.isArray(value) ? "array" : typeof value;
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeOf(value) === "object";
}

function compareValues(
  path: string,
  before: unknown,
  after: unknown,
  tolerance: Tolerance,
): Difference[] {
  if (Array.isArray(before) && Array.isArray(after)) {
    return compareLists(path, before, after, tolerance);
  }
  if (isObject(before) && isObject(after)) {
    return Object.entries(before).flatMap(([key, value]) =>
      compareValues(`${path}.${key}`, value, after[key], tolerance)
    );
  }
  const isKept = before === after ||
    typeOf(before) === typeOf(after) && tolerance.values.test(path);
  return isKept ? [] : [{ path, before, after }];
}

function compareLists(
  path: string,
  before: readonly unknown[],
  after: readonly unknown[],
  tolerance: Tolerance,
): Difference[] {
  const itemPath = `${path || "."}[]`;
  const compare = (item: unknown, other: unknown) =>
    compareValues(itemPath, item, other, tolerance);
  if (!tolerance.lists.test(itemPath)) {
    const indexes = Array(Math.max(before.length, after.length)).keys();
    return [...indexes].flatMap((index) => compare(before[index], after[index]));
  }
  return before.flatMap((item) => {
    const matches = after.map((other) => compare(item, other));
    return matches.sort((a, b) => a.length - b.length)[0] ?? compare(item, undefined);
  });
}
