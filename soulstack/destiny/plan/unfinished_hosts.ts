// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps a rolling run, with `serial` or in batches, from stopping a further host while a host that
 * an earlier run left unfinished is not repaired.
 *
 * @module
 */

import type { Journal } from "./journal.ts";
import { isUnfinished, marksHost } from "./journal_entry.ts";
import type { OpenWork } from "./open_work.ts";
import { type Entry, isShared } from "./outline.ts";
import { type RepairOrder, repairOrderOf } from "./repair_order.ts";
import { checkRequisites, SKIPPED } from "./requisites.ts";
import { selectedBy, type Step } from "./schedule.ts";
import { isReadOnly } from "./task_effects.ts";
import type { View } from "./view.ts";

type Sids = readonly string[];

export class UnfinishedHosts {
  readonly order: RepairOrder;
  readonly #view: View;
  readonly #journal: Journal;
  /** The inherited work that marks each host. */
  readonly #marks: ReadonlyMap<string, readonly OpenWork[]>;
  readonly #sids: Sids;

  constructor(view: View, journal: Journal) {
    const marks = journal.listInherited().filter(({ tracked }) => marksHost(tracked));
    [this.#view, this.#journal, this.order] = [view, journal, repairOrderOf(view, journal)];
    this.#marks = Map.groupBy(marks, ({ owner }) => owner);
    this.#sids = [...new Set([...this.#marks.keys(), ...journal.repairs.keys()])];
  }

  /**
   * Returns the hosts because of which the run must not start: it cannot repair them, and would roll
   * out to others. The operator accepts `tolerated` failed hosts of batches.
   */
  listRefusing(tolerated: number): Sids {
    const { inSerial } = this.order;
    const leftOut = this.#sids.filter((sid) => this.#isLeftOut(sid));
    const blocking = leftOut.filter((sid) => leftOut.length > tolerated || inSerial.has(sid));
    if (blocking.length === 0) return [];
    const { sids, deselected } = this.#view.plan;
    const leaves = [...this.#journal.rolling.difference(deselected)].filter((e) =>
      this.#mayStop(e)
    );
    const rolled = sids.filter((sid) => leaves.some((leaf) => this.#view.mayBeFor(leaf, sid)));
    return blocking.filter((sid) => rolled.some((other) => this.#precedes(sid, other)));
  }

  /** Returns the hosts that are not repaired, if a step may stop another host. */
  listBlocking([entries, sids]: Step, tolerated: number): Sids {
    for (const leaf of this.#sids.length > 0 ? entries.filter((e) => this.#mayStop(e)) : []) {
      const late = this.#sids.filter((sid) => this.#comesTooLate(sid, leaf));
      const unrepaired = this.#sids.filter((sid) => this.#hasFallenShort(sid));
      const blocking = [...late, ...unrepaired.length > tolerated ? unrepaired : []];
      const others = sids.filter((other) => blocking.some((sid) => this.#precedes(sid, other)));
      if (selectedBy(this.#view, leaf, others).some((sid) => this.#isTriggered(leaf, sid))) {
        return [...new Set(blocking)];
      }
    }
    return [];
  }

  #mayStop(leaf: Entry): boolean {
    if (!this.#journal.rolling.has(leaf) || isShared(leaf)) return false;
    const { action } = leaf.task;
    // `changed_when: false` can also hide a restart.
    return !isReadOnly(leaf) || action.kind === "module" && action.changedWhen === false;
  }

  #isTriggered(leaf: Entry, sid: string): boolean {
    return this.#journal.listDue(leaf, sid).length > 0 ||
      checkRequisites(this.#view, leaf, sid, [], undefined) !== SKIPPED;
  }

  /** Hosts that were unfinished together can be repaired in any order. */
  #precedes(sid: string, other: string): boolean {
    const { inSerial, unfinished } = this.order;
    return sid !== other && !(inSerial.has(sid) ? inSerial : unfinished).has(other);
  }

  #isLeftOut(sid: string): boolean {
    const [view, journal] = [this.#view, this.#journal];
    if (!this.order.unfinished.has(sid)) return false;
    // A batch can contain any host, so its entry concerns only the updates that select that host.
    const isRolled = view.plan.members.some((member) => member.sid === sid) &&
      journal.rolling.values().some((leaf) => this.#mayStop(leaf) && view.mayBeFor(leaf, sid));
    if (!isRolled && !this.order.inSerial.has(sid)) return false;
    const lacksTags = (work: OpenWork) =>
      work.inherited.some(isUnfinished) &&
      view.plan.deselected.values().some((leaf) => journal.listDue(leaf, sid).includes(work));
    return journal.repairs.get(sid)?.isPossible === false ||
      (this.#marks.get(sid) ?? []).some(lacksTags);
  }

  #hasFallenShort(sid: string): boolean {
    return this.#journal.repairs.get(sid)?.hasFallenShort === true ||
      (this.#marks.get(sid) ?? []).some(({ skipped }) => skipped.size > 0);
  }

  /** Whether a host is still unfinished, and its repair cannot go ahead of a task. */
  #comesTooLate(sid: string, leaf: Entry): boolean {
    const repair = this.#journal.repairs.get(sid);
    const isOutsideUpdate = repair?.isRolled === false && this.order.inSerial.has(sid);
    if (!isOutsideUpdate && !this.order.lateRepairs.get(leaf)?.includes(sid)) return false;
    return repair?.entries.some(isUnfinished) === true ||
      (this.#marks.get(sid) ?? []).some((e) =>
        e.tracked.kind === "serial" && this.#journal.isOpen(e)
      );
  }
}
