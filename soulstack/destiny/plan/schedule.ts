// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides which hosts run which tasks together: `serial`, and the ends of steps. @module */

import { Findings } from "../finding.ts";
import { type Batch, chunksOf } from "./batches.ts";
import { type Entry, type Group, isShared, runsOnce } from "./outline.ts";
import type { Plan } from "./plan.ts";
import type { RepairOrder } from "./repair_order.ts";
import { KEEPER } from "./results.ts";
import { serialOf } from "./serial.ts";
import type { View } from "./view.ts";

type Sids = readonly string[];

/** Tasks, and the hosts that must all finish them before the run goes on. */
export type Step = readonly [entries: readonly Entry[], sids: Sids];

/** A host whose condition fails to evaluate is selected, so that its task reports the error. */
export function selectedBy(view: View, entry: Entry, sids: Sids): Sids {
  return sids.filter((sid) => new Findings().attempt(() => view.isFor(entry, sid)) !== false);
}

function wavesOf(view: View, pacer: Entry, sids: Sids, repair: RepairOrder): Sids[] {
  const chosen = selectedBy(view, pacer, sids);
  const size = serialOf(pacer, view.plan, chosen.length);
  return [
    [...new Set(sids).difference(new Set(chosen))],
    ...repair.tiersOf(chosen).flatMap((tier) => chunksOf(tier, size)),
  ];
}

/** Splits tasks wherever one runs on other hosts than the task before it. */
function splitByHosts(view: View, entries: readonly Entry[], sids: Sids): (readonly Entry[])[] {
  if (sids.length < 2 || view.plan.isUnordered) return [entries];
  const parts: Entry[][] = [[]];
  let before = "";
  for (const entry of entries) {
    const hosts = view.plan.isDry ? "" : selectedBy(view, entry, sids).join();
    // Any host can trigger a `run_once` task.
    const waits = view.plan.isDry && entry.onchanges.length > 0 && runsOnce(entry);
    if (waits || hosts && before && hosts !== before) parts.push([]);
    parts.at(-1)?.push(entry);
    before = hosts || before;
  }
  return parts;
}

/** Splits a step wherever a host of the batch starts or stops, and leaves out the hosts that wait. */
function splitByBatch({ leaves }: Plan, [entries, sids]: Step, batch: Batch | undefined): Step[] {
  if (batch === undefined) return [[entries, sids]];
  const start = leaves.findIndex((leaf) => leaf === entries[0]);
  const steps: [Entry[], Sids][] = [];
  for (const [index, entry] of entries.entries()) {
    const active = sids.filter((sid) => {
      const { from = 0, to = 0 } = batch.get(sid) ?? {};
      return from <= start + index && start + index < to;
    });
    const last = steps.at(-1);
    if (last?.[1].join() === active.join()) last[0].push(entry);
    else steps.push([[entry], active]);
  }
  return steps.filter(([, active]) => active.length > 0);
}

/** Splits a step into those that can be sent. */
export function* splitStep(view: View, [entries, sids]: Step): Generator<Step, undefined> {
  if (entries[0]?.isOnKeeper) yield [entries, [KEEPER]];
  // A delegate gets one request at a time, in an order that a replay repeats.
  else if (entries[0]?.delegator) yield* sids.map((sid): Step => [entries, [sid]]);
  else yield* splitByHosts(view, entries, sids).map((part): Step => [part, sids]);
}

/** Yields the steps of one batch. Without a batch, a task can change the hosts during the run. */
export function* stepsOf(
  view: View,
  repair: RepairOrder,
  batch?: Batch,
): Generator<Step, undefined> {
  const sidsOf = () => batch ? [...batch.keys()] : view.plan.sids;
  function* walk(
    { pacer, steps }: Group,
    takes?: (entry: Entry, sid: string) => boolean,
    own?: Sids,
  ) {
    for (const wave of pacer ? wavesOf(view, pacer, own ?? sidsOf(), repair) : [own]) {
      for (const entries of takes ? steps.flat().map((entry) => [entry]) : steps) {
        const sids = (wave ?? sidsOf()).filter((sid) =>
          !takes || entries.every((e) => takes(e, sid))
        );
        if (takes && sids.length === 0) continue;
        for (const step of splitByBatch(view.plan, [entries, sids], batch)) {
          yield* splitStep(view, step);
        }
      }
    }
  }
  // Within one group, the order of the waves is enough.
  const ahead = repair.groups.length > 1 ? repair.groups : [];
  for (const group of view.plan.groups) {
    for (const each of group === ahead[0] ? ahead : []) {
      yield* walk(
        each,
        (entry) => !isShared(entry),
        sidsOf().filter((sid) => repair.broken.has(sid)),
      );
    }
    if (!ahead.includes(group)) yield* walk(group);
    else yield* walk(group, (entry, sid) => isShared(entry) || !repair.broken.has(sid));
  }
}
