// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A per-cluster mutex for etcd membership changes and control plane reboots. Two operations that
 * each keep quorum can lose it together.
 *
 * The caller that permits a reboot registers the machine as unavailable while it holds the mutex,
 * so that the next caller does not count a member that is about to go down.
 *
 * In-memory state is enough: only one server is active, and after a crash etcd itself shows the
 * effects.
 *
 * @module
 */

import { createKeyedLock, type KeyedLock } from "../../../lib/base/keyed_lock.ts";

/** The lock of each server, keyed by the Talos adapter that all its controllers share. */
const LOCKS = new WeakMap<object, KeyedLock<string>>();

/**
 * Runs a quorum check and the operation that depends on it, after all earlier ones have finished.
 */
export function withEtcdMutex<T>(
  adapter: object,
  cluster: string,
  change: () => Promise<T>,
): Promise<T> {
  const withLock = LOCKS.get(adapter) ?? createKeyedLock();
  LOCKS.set(adapter, withLock);
  return withLock(cluster, change);
}

/** A control plane that may go down at any moment. */
export interface Absence {
  readonly machine: string;
  /** False once the state or etcd itself shows that the machine is unavailable. */
  readonly isPending: () => boolean;
  /** The machine stays up, but its member is blocked by a defragmentation. */
  readonly isDefragmenting?: boolean;
}

const ABSENCES = new WeakMap<object, Set<Absence>>();

/** Registers a machine as unavailable. Call it within {@linkcode withEtcdMutex}. */
export function markUnavailable(adapter: object, absence: Absence): void {
  ABSENCES.set(adapter, (ABSENCES.get(adapter) ?? new Set()).add(absence));
}

/**
 * The machines of all clusters that are registered as unavailable. Read it before slots and etcd.
 */
export function listUnavailable(adapter: object): string[] {
  return listAbsences(adapter).map(({ machine }) => machine);
}

/** Like {@linkcode listUnavailable}, with the cause of each. */
export function listAbsences(adapter: object): Absence[] {
  const all = ABSENCES.get(adapter) ?? new Set();
  for (const absence of all) if (!absence.isPending()) all.delete(absence);
  return [...all];
}
