// SPDX-License-Identifier: AGPL-3.0-or-later

/** An index that finds the resources of one type by label without a full scan. @module */

import { StringTable } from "../../base/string_table.ts";
import type { Metadata } from "../resource.ts";
import { compareCodePoints, type LabelQuery, type LabelTerm } from "./label_query.ts";
import type { Slot } from "./sorted_slots.ts";

/** Most values of an identifying label match one resource, so a lone slot needs no `Set`. */
type LabelSlots = Slot | Set<Slot>;

type Labels = Metadata["labels"];

/** Slots by label key and value. */
export class LabelIndex {
  readonly #byKey = new Map<string, StringTable<LabelSlots>>();
  /** The sets that iterate in the order of their IDs. Only an addition disturbs it. */
  readonly #inOrder = new WeakSet<Set<Slot>>();

  /** Indexes a slot by its labels, skipping those that are unchanged from `before`. */
  add(slot: Slot, labels: Labels, before?: Labels): void {
    for (const key in labels) {
      const value = labels[key] ?? "";
      if (before?.[key] === value) continue;
      let byValue = this.#byKey.get(key);
      if (byValue === undefined) this.#byKey.set(key, byValue = new StringTable());
      const holders = byValue.get(value);
      if (holders === undefined) byValue.set(value, slot);
      else if (holders instanceof Set) this.#inOrder.delete(holders.add(slot));
      else if (holders !== slot) byValue.set(value, new Set([holders, slot]));
    }
  }

  /** Removes a slot's labels from the index, except those in `kept`. */
  remove(slot: Slot, labels: Labels, kept?: Labels): void {
    for (const key in labels) {
      const value = labels[key] ?? "";
      if (kept?.[key] === value) continue;
      const byValue = this.#byKey.get(key);
      const holders = byValue?.get(value);
      if (byValue === undefined || holders === undefined) continue;
      if (holders instanceof Set) {
        holders.delete(slot);
        if (holders.size > 0) continue;
      }
      byValue.delete(value);
      if (byValue.size === 0) this.#byKey.delete(key);
    }
  }

  /** The slots that have a label with a value, sorted by ID. */
  holdersOf(key: string, value: string): LabelSlots | undefined {
    const byValue = this.#byKey.get(key);
    const holders = byValue?.get(value);
    if (!(holders instanceof Set) || this.#inOrder.has(holders)) return holders;
    const sorted = new Set([...holders].sort((a, b) => compareCodePoints(a.id, b.id)));
    byValue?.set(value, sorted);
    this.#inOrder.add(sorted);
    return sorted;
  }

  /** A superset of the slots that match the queries, or `undefined` if a full scan is needed. */
  candidates(queries: readonly LabelQuery[]): Iterable<Slot> | undefined {
    const found: Set<Slot>[] = [];
    for (const { terms } of queries) {
      const slots = this.#fewest(terms);
      if (slots === undefined) return undefined;
      found.push(slots);
    }
    if (found.length === 0) return undefined;
    if (found.length === 1) return found[0];
    return new Set(found.flatMap((slots) => [...slots]));
  }

  /** The slots that match the most selective term, or `undefined` if no term can use the index. */
  #fewest(terms: readonly LabelTerm[]): Set<Slot> | undefined {
    let best: LabelSlots[] | undefined;
    let bestSize = Infinity;
    for (const term of terms) {
      const holders = this.#holders(term);
      if (holders === undefined) continue;
      const size = holders.reduce((sum, some) => sum + (some instanceof Set ? some.size : 1), 0);
      if (size < bestSize) [best, bestSize] = [holders, size];
    }
    if (best === undefined) return undefined;
    const [only] = best;
    if (best.length === 1 && only instanceof Set) return only;
    const slots = new Set<Slot>();
    for (const holders of best) {
      if (holders instanceof Set) { for (const slot of holders) slots.add(slot); }
      else slots.add(holders);
    }
    return slots;
  }

  #holders(term: LabelTerm): LabelSlots[] | undefined {
    if (term.invert) return undefined;
    const byValue = this.#byKey.get(term.key);
    switch (term.op) {
      case "exists":
        return byValue === undefined ? [] : [...byValue.values()];
      case "equal":
      case "in": {
        const values = term.op === "in" ? term.values : term.values.slice(0, 1);
        return values.flatMap((value) => byValue?.get(value) ?? []);
      }
      default:
        return undefined;
    }
  }
}
