// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The in-memory registry of controller items that are waiting or failing, with their reasons.
 *
 * @module
 */

import type { Severity } from "../../base/reason.ts";
import type { Ref } from "../resource.ts";

/**
 * `acting`: a call to an external system is in progress; `stopped`: the next attempt needs a
 * changed input; `declined`: the plan creates no output.
 */
export type WaitState = "waiting" | "acting" | "failing" | "stopped" | "declined";

/** One item that is not done. */
export interface ItemWait {
  readonly controller: string;
  /** The type of the controller's primaries; of its output for a collector. */
  readonly type: string;
  readonly id: string;
  readonly state: WaitState;
  readonly code: string;
  readonly severity: Severity;
  /** The message of the reason, or the chain of errors. */
  readonly reason: string;
  readonly subjects?: readonly string[] | undefined;
  readonly blockers: readonly Ref[];
  /** Attempts that failed in a row; 0 for a wait. */
  readonly attempts: number;
  /** When the state or the reason last changed, in milliseconds since the Unix epoch. */
  readonly sinceMs: number;
}

/** All items that are not done. */
export class WaitRegistry {
  readonly #items = new Map<string, ItemWait>();
  readonly #onChange: (key: string) => void;

  /** @param onChange Called with the key of an item whose wait starts, changes or ends. */
  constructor(onChange: (key: string) => void = () => {}) {
    this.#onChange = onChange;
  }

  /** The key of an item, which is also the ID of its published wait resource. */
  static keyOf(controller: string, id: string): string {
    return `${controller}/${id}`;
  }

  get(key: string): ItemWait | undefined {
    return this.#items.get(key);
  }

  find(controller: string, id: string): ItemWait | undefined {
    return this.#items.get(WaitRegistry.keyOf(controller, id));
  }

  list(): readonly ItemWait[] {
    return [...this.#items.values()];
  }

  /** Records the wait of an item. Keeps `sinceMs` if the state and the reason are unchanged. */
  set(wait: ItemWait): void {
    const key = WaitRegistry.keyOf(wait.controller, wait.id);
    const before = this.#items.get(key);
    const same = before !== undefined && before.state === wait.state &&
      before.reason === wait.reason;
    this.#items.set(key, same ? { ...wait, sinceMs: before.sinceMs } : wait);
    if (
      !same || before.attempts !== wait.attempts || before.code !== wait.code ||
      String(before.subjects) !== String(wait.subjects)
    ) {
      this.#onChange(key);
    }
  }

  /** Records that an item is done. */
  clear(controller: string, id: string): void {
    if (this.#items.size === 0) return;
    const key = WaitRegistry.keyOf(controller, id);
    if (this.#items.delete(key)) this.#onChange(key);
  }
}
