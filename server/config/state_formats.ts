// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What a server changes when it first runs on the state of an older release, in words for its user.
 *
 * @module
 */

/** By the format that brings them (`cosi/store/format.ts`). */
const CHANGES: Readonly<Record<number, readonly string[]>> = {
  2: [
    "Clusters, machine sets and machines get further statuses, and finalizers that only this " +
    "release takes off again.",
    "What was stored and not acted on takes effect: backup schedules, extensions, kernel " +
    "arguments, manifests, and classes that make machines on demand.",
  ],
};

/** The changes to a state of a format; none where it is this program's own. */
export function changesSince(format: number): readonly string[] {
  return Object.entries(CHANGES).flatMap(([to, changes]) => Number(to) > format ? changes : []);
}
