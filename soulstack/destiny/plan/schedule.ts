// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides which hosts run which tasks together: batches, `serial`, and the ends of steps. @module */

import { renderCell } from "../expression/cell.ts";
import { Findings, sourceError } from "../finding.ts";
import { showValue } from "../value.ts";
import { chainOf, type Entry, requires } from "./outline.ts";
import type { Plan } from "./plan.ts";
import { KEEPER } from "./results.ts";
import { View } from "./view.ts";

type Sids = readonly string[];

/** Tasks, and the hosts that must all finish them before the run goes on. */
export type Step = readonly [entries: readonly Entry[], sids: Sids];

function chunksOf(sids: Sids, size: number): Sids[] {
  const chunks: Sids[] = [];
  for (let at = 0; at < sids.length; at += size) chunks.push(sids.slice(at, at + size));
  return chunks;
}

/** A host whose condition fails to evaluate is selected, so that its task reports the error. */
function selectedBy(view: View, entry: Entry, sids: Sids): Sids {
  return sids.filter((sid) => new Findings().attempt(() => view.isFor(entry, sid)) !== false);
}

/** Returns how many of `count` hosts run a task at a time. @throws SourceError */
export function serialOf({ task: { serial } }: Entry, plan: Plan, count: number): number {
  if (serial === undefined) return count;
  const value = renderCell(serial, plan.scopeOf(KEEPER));
  const text = typeof value === "object" ? "" : String(value).trim();
  if (/^(?:100|[1-9]\d?) ?%$/.test(text)) return Math.ceil(count * parseInt(text) / 100);
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw sourceError(
    serial.node.place,
    "value_out_of_range",
    `"serial" must be a number from 1, or "1%" to "100%": it is ${showValue(value)}`,
  );
}

function wavesOf(view: View, pacer: Entry, sids: Sids): Sids[] {
  const chosen = selectedBy(view, pacer, sids);
  return [
    [...new Set(sids).difference(new Set(chosen))],
    ...chunksOf(chosen, serialOf(pacer, view.plan, chosen.length)),
  ];
}

/** Splits tasks wherever one runs on other hosts than the task before it. */
function splitByHosts(view: View, entries: readonly Entry[], sids: Sids): (readonly Entry[])[] {
  if (sids.length < 2 || view.plan.isDry || view.plan.isUnordered) return [entries];
  const parts: Entry[][] = [[]];
  let before = "";
  for (const entry of entries) {
    const hosts = selectedBy(view, entry, sids).join();
    if (hosts && before && hosts !== before) parts.push([]);
    parts.at(-1)?.push(entry);
    before = hosts || before;
  }
  return parts;
}

/** Yields the steps of one batch. Without a batch, a task can change the hosts during the run. */
export function* stepsOf(view: View, batch?: Sids): Generator<Step, undefined> {
  for (const { pacer, steps } of view.plan.groups) {
    for (const wave of pacer ? wavesOf(view, pacer, batch ?? view.plan.sids) : [batch]) {
      for (const entries of steps) {
        const sids = entries[0]?.isOnKeeper ? [KEEPER] : wave ?? view.plan.sids;
        // A delegate gets one request at a time, in an order that a replay repeats.
        if (entries[0]?.delegator) yield* sids.map((sid): Step => [entries, [sid]]);
        else yield* splitByHosts(view, entries, sids).map((part): Step => [part, sids]);
      }
    }
  }
}

/** The hosts `first` must run the task `before` earlier than the hosts `then` run `after`. */
interface Precedence {
  readonly before: Entry;
  readonly after: Entry;
  readonly first: Sids;
  readonly then: Sids;
}

function listPrecedences(plan: Plan): Precedence[] {
  const view = new View(plan);
  const earlier = new Map<string, { before: Entry; hosts: Set<string>; all: Set<Entry> }>();
  const found = new Map<string, Precedence>();
  const runsOnce = (entry: Entry) => chainOf(entry).some(({ task }) => task.runsOnce);
  const selects = (entry: Entry) => chainOf(entry).some(({ task }) => task.on ?? task.where);
  for (const after of plan.leaves) {
    if (after.isOnKeeper || after.onfail.length > 0 || plan.deselected.has(after)) continue;
    const possible = plan.sids.filter((sid) => view.mayBeFor(after, sid));
    const sids = runsOnce(after) ? possible.slice(0, 1) : possible;
    if (sids.length === 0) continue;
    const key = [runsOnce(after), selects(after), sids].join();
    for (const [other, { before, hosts, all }] of earlier) {
      const then = sids.filter((sid) => !hosts.has(sid));
      const isOtherRole = then.length === sids.length && selects(before) && selects(after);
      const reads = after.reads.some((each) => all.has(each)) && then.length === sids.length;
      if (then.length > 0 && (isOtherRole || reads || runsOnce(before) || requires(after, all))) {
        found.set(`${other} ${key}`, { before, after, first: [...hosts], then });
      }
    }
    const own = earlier.get(key) ?? { before: after, hosts: new Set(sids), all: new Set() };
    own.all.add(after);
    earlier.set(key, own);
  }
  return [...found.values()];
}

/**
 * Divides the hosts into batches, each of which completes the whole run. The hosts of an earlier
 * task come before those of a later task for other hosts.
 *
 * @throws SourceError if no such order is found.
 */
export function batchesOf(plan: Plan, size: number): Sids[] {
  if (plan.isUnordered || size >= plan.sids.length) return chunksOf(plan.sids, size);
  const precedences = listPrecedences(plan);
  const highest = (sids: Sids, ranks: ReadonlyMap<string, number>) =>
    sids.reduce((most, sid) => Math.max(most, ranks.get(sid) ?? 0), 0);
  const ranks = new Map<string, number>();
  for (const { first, then } of precedences) {
    const rank = highest(first, ranks) + 1;
    for (const sid of then) ranks.set(sid, Math.max(rank, ranks.get(sid) ?? 0));
  }
  const sorted = plan.sids.toSorted((a, b) => (ranks.get(a) ?? 0) - (ranks.get(b) ?? 0));
  const batches = new Map(sorted.map((sid, index) => [sid, Math.floor(index / size)]));
  for (const { before, after, first, then } of precedences) {
    const last = highest(first, batches);
    const early = then.find((sid) => (batches.get(sid) ?? 0) < last);
    if (early === undefined) continue;
    throw sourceError(
      after.task.node.place,
      "batch_order_conflict",
      `In batches of ${size}, "${after.task.name}" would run on ${early} before "${before.task.name}" has run on its hosts: use "serial" in place of batches, or run each coven with --limit`,
    );
  }
  return chunksOf(sorted, size);
}
