// SPDX-License-Identifier: AGPL-3.0-or-later

/** Divides a run into batches of hosts, and keeps the written order across them. @module */

import { chainOf, type Entry, requires, runsOnce } from "./outline.ts";
import type { Plan } from "./plan.ts";
import type { RepairOrder } from "./repair_order.ts";
import { View } from "./view.ts";

type Sids = readonly string[];

/** The hosts of a batch, each with its tasks as positions in `Plan.leaves`. `to` is excluded. */
export type Batch = ReadonlyMap<string, { readonly from: number; readonly to: number }>;

/** The hosts `then` may start a task only when the hosts `first` have run the task at `before`. */
interface Wait {
  readonly before: number;
  readonly first: Sids;
  readonly then: ReadonlySet<string>;
}

/** The tasks so far that select the same hosts in the same way. */
interface Role {
  readonly last: Entry;
  readonly position: number;
  readonly sids: Sids;
  readonly tasks: Set<Entry>;
}

export function chunksOf(sids: Sids, size: number): Sids[] {
  const chunks: Sids[] = [];
  for (let at = 0; at < sids.length; at += size) chunks.push(sids.slice(at, at + size));
  return chunks;
}

function selectsHosts(entry: Entry): boolean {
  return chainOf(entry).some(({ task }) => task.on ?? task.where);
}

/** Returns those of a task's hosts that must wait until a role has run its tasks on all its hosts. */
function listWaiting(entry: Entry, sids: Sids, role: Role): Set<string> {
  const isRequired = requires(entry, role.tasks);
  if (isRequired && runsOnce(entry)) return new Set(sids);
  const others = new Set(sids).difference(new Set(role.sids));
  const isOtherRole = others.size === sids.length &&
    (selectsHosts(role.last) && selectsHosts(entry) || entry.reads.some((e) => role.tasks.has(e)));
  return isOtherRole || isRequired || runsOnce(role.last) ? others : new Set();
}

/** Returns the waits of each task. */
function listWaits(plan: Plan): Set<Wait>[] {
  const [view, roles] = [new View(plan), new Map<string, Role>()];
  return plan.leaves.map((entry, position) => {
    if (entry.isOnKeeper || entry.onfail.length > 0 || plan.deselected.has(entry)) return new Set();
    const possible = plan.sids.filter((sid) => view.mayBeFor(entry, sid));
    const sids = runsOnce(entry) ? possible.slice(0, 1) : possible;
    const waits = [...roles.values()].map((role) => ({
      before: role.position,
      first: role.sids,
      then: listWaiting(entry, sids, role),
    }));
    const key = [runsOnce(entry), selectsHosts(entry), sids].join();
    const tasks = (roles.get(key)?.tasks ?? new Set<Entry>()).add(entry);
    roles.set(key, { last: entry, position, sids, tasks });
    return new Set(waits.filter(({ then }) => then.size > 0));
  });
}

/** Moves the hosts of a batch through the tasks, each up to the first for which it must wait. */
function advance(sids: Sids, waits: readonly Set<Wait>[], positions: Map<string, number>): Batch {
  const at = (sid: string) => positions.get(sid) ?? 0;
  const starts = sids.map(at);
  for (const [position, open] of waits.entries()) {
    const here = sids.filter((sid) => at(sid) === position);
    for (const wait of open) {
      const { before, first, then } = wait;
      if (here.some((sid) => then.has(sid)) && first.every((sid) => at(sid) > before)) {
        open.delete(wait);
      }
    }
    for (const sid of here) {
      if (!open.values().some(({ then }) => then.has(sid))) positions.set(sid, position + 1);
    }
  }
  return new Map(sids.map((sid, index) => [sid, { from: starts[index] ?? 0, to: at(sid) }]));
}

/**
 * Returns the batches of a run. Unfinished hosts come first, and then the hosts for which others
 * wait. A host completes the run in its batch, unless it must wait for a later batch: then it
 * continues in a batch after that one.
 */
export function batchesOf(plan: Plan, size: number, repair: RepairOrder): Batch[] {
  const unfinished = plan.sids.filter((sid) => repair.unfinished.has(sid));
  const isFree = plan.isUnordered || size >= plan.sids.length && unfinished.length === 0;
  const waits = isFree ? plan.leaves.map(() => new Set<Wait>()) : listWaits(plan);
  const awaited = new Map(waits.flatMap((each) => [...each]).map((e) => [e.before, e.first]));
  const goals = [...awaited].sort(([a], [b]) => a - b);
  const [batches, positions, next] = [[] as Batch[], new Map<string, number>(), new Set<string>()];
  const at = (sid: string) => positions.get(sid) ?? 0;
  const add = (sids: Sids, end = waits.length) => {
    const batch = advance(sids, waits.slice(0, end), positions);
    if (batch.values().some(({ from, to }) => from < to)) batches.push(batch);
  };
  const close = () => {
    add([...next]);
    next.clear();
  };
  const listUnrepaired = () => unfinished.filter((sid) => at(sid) < waits.length);
  const paused = new Set<string>();
  for (const [goal, sids] of [...goals, [plan.leaves.length - 1, plan.sids] as const]) {
    for (const tier of repair.tiersOf(listUnrepaired())) {
      for (const chunk of chunksOf(tier, size)) add(chunk);
    }
    const isRepairing = listUnrepaired().length > 0;
    const ordered = new Set([...sids.filter((e) => paused.has(e)), ...repair.tiersOf(sids).flat()]);
    const behind = [...ordered].filter((sid) => at(sid) <= goal);
    // A host for which a repair waits goes no further than the repair needs.
    if (isRepairing && paused.union(new Set(behind)).size <= size) {
      add(behind, goal + 1);
      for (const sid of behind) paused.add(sid);
      continue;
    }
    for (const sid of behind) if (at(sid) <= goal && next.add(sid).size === size) close();
    if (isRepairing) close();
  }
  close();
  return afterRepairs(plan, batches, repair);
}

/** Holds the healthy hosts before a rolling update until the broken hosts have completed it. */
function afterRepairs(
  { leaves }: Plan,
  batches: Batch[],
  { broken, groups }: RepairOrder,
): Batch[] {
  const tasks = groups.flatMap(({ steps }) => steps.flat());
  const start = leaves.findIndex((leaf) => leaf === tasks[0]);
  const last = batches.findLastIndex((batch) =>
    batch.entries().some(([sid, { from }]) => broken.has(sid) && from < start + tasks.length)
  );
  if (last <= 0) return batches;
  const cut = (isFirstPart: boolean) =>
    batches.slice(0, last + 1).map((batch): Batch =>
      new Map([...batch].map(([sid, { from, to }]) => {
        const at = broken.has(sid) ? start + tasks.length : start;
        return [
          sid,
          isFirstPart ? { from, to: Math.min(to, at) } : { from: Math.max(from, at), to },
        ];
      }))
    );
  return [...cut(true), ...cut(false), ...batches.slice(last + 1)];
}
