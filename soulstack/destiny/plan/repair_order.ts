// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides how the open work of earlier runs comes first in a run. @module */

import type { Journal } from "./journal.ts";
import { isUnfinished, type JournalEntry, marksHost } from "./journal_entry.ts";
import type { OpenWork } from "./open_work.ts";
import { chainBelow, chainOf, type Entry, type Group, isShared, requires } from "./outline.ts";
import type { View } from "./view.ts";

type Sids = readonly string[];

export interface RepairOrder {
  /** Divides hosts by their open work, beginning with those that are most likely down. */
  readonly tiersOf: (sids: Sids) => Sids[];
  /** The hosts that an earlier run left inside a `serial` block, a batch or a role. */
  readonly unfinished: ReadonlySet<string>;
  /** Those of them that were inside a `serial` block. */
  readonly inSerial: ReadonlySet<string>;
  /** The unfinished hosts that go ahead through the `serial` blocks. */
  readonly broken: ReadonlySet<string>;
  /** The groups that these hosts complete before another host enters the first of them. */
  readonly groups: readonly Group[];
  /** The tasks of the earlier `serial` blocks, each with the hosts that cannot go ahead of it. */
  readonly lateRepairs: ReadonlyMap<Entry, Sids>;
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

/** Ranks the hosts by the entries that concern this run. */
function rankHosts(journal: Journal): Pick<RepairOrder, "tiersOf" | "unfinished" | "inSerial"> {
  const all = [
    ...journal.listInherited().map(({ owner, inherited }) => [owner, inherited] as const),
    ...[...journal.repairs].map(([sid, { entries }]) => [sid, entries] as const),
  ];
  const hostsWith = (...tests: ((entry: JournalEntry) => boolean)[]) =>
    new Set(
      all.flatMap(([sid, own]) => own.some((e) => tests.every((test) => test(e))) ? sid : [])
        .sort(),
    );
  const isSerial = ({ kind }: JournalEntry) => kind === "serial";
  const hasFailed = ({ status }: JournalEntry) => status === "failed";
  const [inSerial, unfinished] = [hostsWith(isUnfinished, isSerial), hostsWith(isUnfinished)];
  // This run may act on the same service by another command.
  const otherSubjects = journal.listUnmatched().filter(([, own]) => own.some(isUnfinished));
  const tiers = [
    [...hostsWith(isUnfinished, isSerial, hasFailed), ...inSerial],
    [...hostsWith(isUnfinished, hasFailed), ...unfinished],
    otherSubjects.map(([sid]) => sid).sort(),
    [...hostsWith(({ status }) => status !== "due")],
    [...hostsWith(marksHost)],
  ];
  const tiersOf = (sids: Sids) => {
    const left = new Set(sids);
    return [...tiers.map((tier) => tier.filter((sid) => left.delete(sid))), [...left]];
  };
  return { tiersOf, unfinished, inSerial };
}

export function repairOrderOf(view: View, journal: Journal): RepairOrder {
  const [{ groups, sids }, ranks] = [view.plan, rankHosts(journal)];
  const serial = journal.listInherited().filter(({ inherited }) => inherited.some(isUnfinished));
  // Any block may be the one that repairs the work of other tasks.
  const foreign = sids.filter((sid) => journal.repairs.get(sid)?.entries.some(isUnfinished));
  const inSerial = sids.filter((sid) => ranks.inSerial.has(sid));
  const broken = new Set(inSerial.length > 0 ? inSerial : foreign);
  const isRepair = (pacer: Entry) =>
    serial.some(({ tracked }) => tracked.entry === pacer) ||
    foreign.some((sid) => broken.has(sid) && view.mayBeFor(pacer, sid));
  const end = groups.findLastIndex(({ pacer }) => pacer && isRepair(pacer)) + 1;
  const start = groups.slice(0, end).findIndex(({ pacer }, index) => {
    if (!pacer || !broken.values().some((sid) => view.mayBeFor(pacer, sid))) return false;
    const leaves = groups.slice(index, end).flatMap(({ steps }) => steps.flat());
    return index === end - 1 || broken.values().every((sid) => isIndependent(view, leaves, sid));
  });
  const lateRepairs = new Map(
    groups.slice(0, Math.max(start, 0)).flatMap(({ pacer }) => {
      if (pacer === undefined) return [];
      const late = [...broken].filter((sid) => view.mayBeFor(pacer, sid));
      return pacer.leaves.map((leaf) => [leaf, late] as const);
    }),
  );
  return { ...ranks, broken, lateRepairs, groups: start < 0 ? [] : groups.slice(start, end) };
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
