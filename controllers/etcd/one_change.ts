// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * One change of an etcd's members at a time: two that were each judged safe are not safe together.
 *
 * The same goes for a reboot. Who allows one does so in the same line and announces the absence, so
 * that the next in line does not count on a member that still answers.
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

/** A control plane that may go down at any moment. */
export interface Absence {
  readonly machine: string;
  /** False once the state or etcd itself tells of it. */
  readonly isPending: () => boolean;
}

const ABSENCES = new WeakMap<object, Set<Absence>>();

/** Has a machine counted as away; to be called within {@linkcode asOneChange}. */
export function announceAbsence(adapter: object, absence: Absence): void {
  ABSENCES.set(adapter, (ABSENCES.get(adapter) ?? new Set()).add(absence));
}

/** The machines of all clusters that count as away. To be read before slots are, and before etcd is asked. */
export function listAnnounced(adapter: object): string[] {
  const all = ABSENCES.get(adapter) ?? new Set();
  for (const absence of all) if (!absence.isPending()) all.delete(absence);
  return [...all].map(({ machine }) => machine);
}
