// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The interface between a controller's work queue and its reconcile logic, for all kinds of
 * controllers.
 *
 * @module
 */

import type { RawResource } from "../state/raw_resource.ts";
import type { ItemResult } from "./item.ts";

/** The part of a running controller that depends on its kind: transform, effect or collector. */
export interface Work {
  /** Moves one item toward its desired state. */
  reconcile(id: string, signal: AbortSignal): Promise<ItemResult>;
  /** The IDs of all items. */
  allIds(): Promise<Iterable<string>>;
  /** The IDs of the items that carry a label with a value. */
  labelledIds(label: string, value: string): Promise<Iterable<string>>;
  /** Works in the background until the signal aborts; must not reject. */
  run?(signal: AbortSignal, wake: (id: string) => void): Promise<void>;
}

/** The IDs of resources. */
export function idsOf(resources: readonly RawResource[]): string[] {
  return resources.map(({ metadata }) => metadata.id);
}
