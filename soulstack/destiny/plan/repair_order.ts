// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides how the open work of earlier runs comes first in a run. @module */

import type { OpenEntries } from "./journal_entry.ts";
import type { OpenWork } from "./open_work.ts";
import { chainBelow, chainOf, type Entry, type Group, requires, runsOnce } from "./outline.ts";
import type { View } from "./view.ts";

type Sids = readonly string[];

export interface RepairOrder {
  /** Divides hosts by their open work, beginning with those that are most likely down. */
  readonly tiersOf: (sids: Sids) => Sids[];
  /** The hosts that an earlier run left inside a `serial` block. */
  readonly broken: ReadonlySet<string>;
  /** The groups that these hosts complete before another host enters the first of them. */
  readonly groups: readonly Group[];
  /** The tasks of the earlier `serial` blocks, each with the repairs that cannot go ahead of it. */
  readonly lateRepairs: ReadonlyMap<Entry, readonly OpenWork[]>;
}

/** Whether a task acts for all hosts, so that it keeps its place when one host goes ahead. */
export function isShared(entry: Entry): boolean {
  return entry.isOnKeeper || runsOnce(entry);
}

/** Whether a host can run tasks without the other hosts, as far as the sources say. */
function isIndependent(view: View, leaves: readonly Entry[], sid: string): boolean {
  const own = leaves.filter((leaf) => !isShared(leaf) && view.mayBeFor(leaf, sid));
  const others = new Set(leaves).difference(new Set(own));
  return own.every((leaf) =>
    !(others.size > 0 && requires(leaf, others)) &&
    ![...leaf.reads, ...leaf.onchanges.filter(isShared)].some((source) => others.has(source))
  );
}

export function repairOrderOf(
  view: View,
  inherited: readonly OpenWork[],
  unmatched: OpenEntries,
): RepairOrder {
  const serial = inherited.filter(({ tracked }) => tracked.kind === "serial");
  const ownersOf = (work: readonly OpenWork[]) => new Set(work.map(({ owner }) => owner));
  const broken = ownersOf(serial);
  for (const [sid, own] of unmatched) {
    if (own.some(({ kind, isRemoved }) => kind === "serial" && !isRemoved)) broken.add(sid);
  }
  const tiers = [
    ownersOf(serial.filter(({ hadFailed }) => hadFailed)),
    broken,
    ownersOf(inherited.filter(({ wasBegun }) => wasBegun)),
  ];
  const tiersOf = (sids: Sids) =>
    [0, 1, 2, -1].map((tier) => sids.filter((sid) => tiers.findIndex((e) => e.has(sid)) === tier));
  const { groups } = view.plan;
  const end = groups.findLastIndex(({ pacer }) => serial.some((e) => e.tracked.entry === pacer)) +
    1;
  const start = groups.slice(0, end).findIndex(({ pacer }, index) => {
    if (!pacer || !broken.values().some((sid) => view.mayBeFor(pacer, sid))) return false;
    const leaves = groups.slice(index, end).flatMap(({ steps }) => steps.flat());
    return index === end - 1 || broken.values().every((sid) => isIndependent(view, leaves, sid));
  });
  const lateRepairs = new Map(
    groups.slice(0, Math.max(start, 0)).flatMap(({ pacer }) => {
      if (pacer === undefined) return [];
      const late = serial.filter(({ owner }) => view.mayBeFor(pacer, owner));
      return pacer.leaves.map((leaf) => [leaf, late] as const);
    }),
  );
  return { tiersOf, broken, lateRepairs, groups: start < 0 ? [] : groups.slice(start, end) };
}

/**
 * Lists the `always` tasks that can run before all other tasks, with their hosts. Tasks that have
 * failed or depend on results run at their place, after the tasks that may correct the cause.
 */
export function listEarlyCleanups(view: View, inherited: readonly OpenWork[]): [Entry, Sids][] {
  const cleanups = inherited.filter(({ tracked }) => tracked.kind === "always");
  const mustWait = ({ hadFailed, tracked: { entry, leaves } }: OpenWork) =>
    hadFailed ||
    leaves.some((leaf) =>
      leaf.reads.length > 0 || chainOf(leaf).some(({ task }) => task.register) ||
      chainBelow(entry, leaf).some(({ task }) => task.onchanges.length > 0 || task.serial)
    );
  const waiting = new Set(cleanups.filter(mustWait).map(({ owner }) => owner));
  return view.plan.leaves.flatMap((leaf): [Entry, Sids][] => {
    const due = cleanups.filter(({ owner, leaves }) => leaves.has(leaf) && !waiting.has(owner));
    return due.length > 0 ? [[leaf, [...new Set(due.map(({ owner }) => owner))].sort()]] : [];
  });
}
