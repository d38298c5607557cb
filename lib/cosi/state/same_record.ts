// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Comparison of labels and of annotations.
 *
 * @module
 */

/** Whether two label or annotation maps are equal. Runs on every write, so it does not allocate. */
export function sameRecord(
  a: Readonly<Record<string, string>>,
  b: Readonly<Record<string, string>>,
): boolean {
  if (a === b) return true;
  let count = 0;
  for (const key in a) {
    if (!Object.hasOwn(b, key) || a[key] !== b[key]) return false;
    count++;
  }
  for (const _ in b) count--;
  return count === 0;
}
