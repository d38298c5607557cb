// SPDX-License-Identifier: AGPL-3.0-or-later

/** The collection of in-memory resource tables, one for each namespace and type. @module */

import { CodedError } from "../../base/errors.ts";
import type { Kind } from "../resource.ts";
import type { HistoryLimits } from "./history.ts";
import { KindTable } from "./kind_table.ts";

/** The tables of all kinds that anybody has written to or watched. */
export class Tables {
  readonly #isEphemeral: (type: string) => boolean;
  readonly #limits: HistoryLimits;
  readonly #byNamespace = new Map<string, Map<string, KindTable>>();
  /** While the state is loading, the types that are complete. */
  loadedTypes: ReadonlySet<string> | undefined;

  constructor(isEphemeral: (type: string) => boolean, limits: HistoryLimits) {
    this.#isEphemeral = isEphemeral;
    this.#limits = limits;
  }

  /** The table of a kind, `undefined` when nobody has written or watched it. */
  find({ namespace, type }: Kind): KindTable | undefined {
    this.#requireLoaded(type);
    return this.#byNamespace.get(namespace)?.get(type);
  }

  /** The table of a kind, made when it is not there. */
  obtain(kind: Kind): KindTable {
    this.#requireLoaded(kind.type);
    return this.forLoading(kind);
  }

  /** A partly loaded table must never pass for a complete one. */
  #requireLoaded(type: string): void {
    if (this.loadedTypes === undefined || this.loadedTypes.has(type)) return;
    throw new CodedError("unavailable", `Cannot use ${type} yet: the state is still loading`);
  }

  /**
   * Like `obtain`, also for a type that is not complete.
   *
   * @param lastRevision The revision of the kind's last change before this process.
   */
  forLoading({ namespace, type }: Kind, lastRevision = 0): KindTable {
    let byType = this.#byNamespace.get(namespace);
    if (byType === undefined) this.#byNamespace.set(namespace, byType = new Map());
    let table = byType.get(type);
    if (table === undefined) {
      const [ephemeral, limits] = [this.#isEphemeral(type), this.#limits];
      const onUnused = (unused: KindTable): void => this.#drop(unused);
      table = new KindTable({ namespace, type, ephemeral, limits, lastRevision, onUnused });
      byType.set(type, table);
    }
    return table;
  }

  /** Removes an unused table, so that watches of arbitrary types cannot fill the memory. */
  #drop(unused: KindTable): void {
    const { namespace, type } = unused;
    const byType = this.#byNamespace.get(namespace);
    if (byType?.get(type) !== unused || unused.size > 0 || unused.writers > 0) return;
    byType.delete(type);
    if (byType.size === 0) this.#byNamespace.delete(namespace);
  }

  /** All tables. */
  *all(): Iterable<KindTable> {
    for (const byType of this.#byNamespace.values()) yield* byType.values();
  }

  /**
   * If all histories together exceed `most` events, drops those that are older than both the last
   * call and the last `most` changes of the state.
   */
  ageHistories(most: number): void {
    const tables = [...this.all()];
    const count = tables.reduce((sum, { history }) => sum + history.head - history.first, 0);
    const newest = tables.reduce((max, { history }) => Math.max(max, history.lastRevision), 0);
    for (const table of tables) table.history.age(table, count > most ? newest - most : 0);
  }

  /** The number of resources by namespace. */
  counts(): ReadonlyMap<string, number> {
    const counts = new Map<string, number>();
    for (const { namespace, size } of this.all()) {
      counts.set(namespace, (counts.get(namespace) ?? 0) + size);
    }
    return counts;
  }
}
