// SPDX-License-Identifier: AGPL-3.0-or-later

/** The events that a watcher of an external system sends to a collector controller. @module */

/** An event that an adapter reports about an external system. */
export type Observation<V> =
  | { readonly kind: "observed"; readonly id: string; readonly value: V }
  /** The object no longer exists, so its output is deleted. */
  | { readonly kind: "gone"; readonly id: string }
  /** The initial listing is complete. Outputs of objects that were not listed are deleted. */
  | { readonly kind: "complete" };
