// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides whether `onchanges` and `onfail` let a task run on a host. @module */

import type { RenderedTask } from "../../../proto/gen/soul/keeper_pb.ts";
import { chainBelow, type Entry, runsOnce } from "./outline.ts";
import { hasFailed, type Result } from "./results.ts";
import type { View } from "./view.ts";

export const SKIPPED: Result = { status: "skipped" };

/** Marks a task whose decision is deferred to a later request. */
export const LATER = Symbol("later");

/** Returns the result of a task whose sources a dry run cannot predict. */
export function unknown(sources: readonly Entry[]): Result {
  return {
    status: "unknown",
    notes: [`depends on ${sources.slice(0, 3).map(({ task }) => `"${task.name}"`).join(", ")}`],
  };
}

/**
 * Evaluates the requisites, or leaves them to the agent if their sources are in the same `request`.
 * An earlier run has met those of the task or block `entered`, and of its ancestors.
 */
export function checkRequisites(
  { results, plan }: View,
  entry: Entry,
  host: string,
  request: readonly { readonly entry: Entry }[],
  entered: Entry | undefined,
): Result | Pick<RenderedTask, "onchangesIdx" | "onfailIdx"> | typeof LATER {
  const chain = chainBelow(entered, entry);
  const gate = { onchangesIdx: [] as number[], onfailIdx: [] as number[] };
  const conditions = (["onfail", "onchanges"] as const).flatMap((key) =>
    chain.filter(({ task }) => task[key].length > 0)
      .map(({ task, registers }) => ({
        key,
        sources: task[key].flatMap((name) => registers.get(name)?.leaves ?? []),
      }))
  );
  let doubt: Result | undefined;
  for (const { key, sources } of conditions) {
    const isForAll = entry.isOnKeeper || key === "onchanges" && runsOnce(entry);
    const known = (isForAll ? [host, ...plan.sids] : [host]).flatMap((sid) =>
      results.of(sources, sid)
    );
    if (known.some((each) => key === "onfail" ? hasFailed(each) : each.status === "changed")) {
      continue;
    }
    if (plan.isDry && request.length > 0) return LATER;
    const positions = request.flatMap((job, index) => sources.includes(job.entry) ? index : []);
    if (positions.length > 0) {
      // A message has one list of each kind, and assertions are never sent to the agent.
      if (gate[`${key}Idx`].length > 0 || entry.task.action.kind === "assert") return LATER;
      gate[`${key}Idx`] = positions;
    } else if (key === "onchanges" && known.some(({ status }) => status === "unknown")) {
      doubt = unknown(sources);
    } else return SKIPPED;
  }
  return doubt ?? gate;
}
