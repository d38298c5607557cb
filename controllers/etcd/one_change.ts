// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * One change of an etcd's members at a time: two that were each judged safe are not safe together.
 *
 * Memory is enough for that. One server is active, and what a killed one began shows in the members.
 *
 * @module
 */

/** The last change in line for each cluster, by the adapter that all controllers of a server share. */
const LINES = new WeakMap<object, Map<string, Promise<unknown>>>();

/** Runs a question to etcd and the change that rests on it, after those that came before. */
export async function asOneChange<T>(
  adapter: object,
  cluster: string,
  change: () => Promise<T>,
): Promise<T> {
  const lines = LINES.get(adapter) ?? new Map<string, Promise<unknown>>();
  LINES.set(adapter, lines);
  const own = (lines.get(cluster) ?? Promise.resolve()).then(change, change);
  lines.set(cluster, own);
  try {
    return await own;
  } finally {
    if (lines.get(cluster) === own) lines.delete(cluster);
  }
}
