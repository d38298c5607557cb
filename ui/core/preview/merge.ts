// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies the fields that a user has edited to a value that others may have changed. @module */

import { fingerprint } from "./documents.ts";

/** The result of {@linkcode mergeEdits}. */
export interface Merged<T> {
  readonly value: T;
  /** The paths of the fields that both changed differently. `value` has the user's edit of them. */
  readonly conflicts: readonly string[];
}

/** Lists, bytes, durations, timestamps and oneofs make sense only as a whole. */
function fieldsOf(value: unknown): Map<string, unknown> | undefined {
  if (typeof value !== "object" || value === null || Symbol.iterator in value) return undefined;
  const fields = new Map(Object.entries(value));
  const isWhole = String(fields.get("$typeName")).startsWith("google.protobuf.") ||
    fields.has("case") && fields.keys().every((key) => key === "case" || key === "value");
  return isWhole ? undefined : fields;
}

function isSame(a: unknown, b: unknown): boolean {
  return fingerprint([a]) === fingerprint([b]);
}

/** Returns `current` with the fields in which `edited` differs from what the form `opened` with. */
export function mergeEdits<T>(opened: T, edited: T, current: T): Merged<T> {
  const conflicts: string[] = [];
  const merge = (base: unknown, mine: unknown, theirs: unknown, path: string[]): unknown => {
    if (isSame(base, mine)) return theirs;
    if (isSame(base, theirs) || isSame(mine, theirs)) return mine;
    const [was, own, other] = [base, mine, theirs].map(fieldsOf);
    if (!was || !own || !other) {
      conflicts.push(path.join("."));
      return mine;
    }
    return Object.fromEntries(
      [...new Set([...was.keys(), ...other.keys(), ...own.keys()])]
        .map((key) => [key, merge(was.get(key), own.get(key), other.get(key), [...path, key])])
        .filter(([, value]) => value !== undefined),
    );
  };
  return { value: merge(opened, edited, current, []) as T, conflicts };
}

/** The problems of a plan that cannot offer to overwrite the other change. */
export function describeConflicts({ conflicts }: Pick<Merged<unknown>, "conflicts">): string[] {
  return conflicts.map((field) =>
    `Another user changed "${field}" while you were editing. Discard your changes, and edit again.`
  );
}
