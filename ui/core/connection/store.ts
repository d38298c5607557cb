// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plain stores, which need no component. @module */

/** A value that tells when it changes. */
export interface Store<T> {
  get(): T;
  /** The result stops the calls. */
  subscribe(onChange: () => void): () => void;
}

/** A store that its holder sets. */
export interface Cell<T> extends Store<T> {
  set(value: T): void;
}

/** Creates a store with a first value. */
export function createCell<T>(value: T): Cell<T> {
  const listeners = new Set<() => void>();
  return {
    get: () => value,
    set(next) {
      if (next === value) return;
      value = next;
      for (const listener of [...listeners]) listener();
    },
    subscribe(listener) {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
  };
}
