// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adds up the ends of explanations that say the same. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import type { Ref } from "../../cosi/resource.ts";
import { longLoops } from "../../cosi/state/slices.ts";
import { MachineState, type ObstacleSchema } from "../../proto/gen/batuta/view_pb.ts";
import { type Cause, causesOf, type Explanation } from "../../resources/explain/explanation.ts";
import { type NextStep, nextStepOf } from "../../resources/explain/next_step.ts";
import { generalReason, type Row } from "./fleet/row.ts";
import { NOT_CONNECTED, REBOOTS } from "./fleet/standing.ts";

const MAX_OBSTACLES = 50;
const MAX_REFS = 20;

interface Group {
  readonly first: Cause;
  readonly step: NextStep;
  readonly machine: string;
  /** By ID: the resources of one machine count once. */
  readonly refs: Map<string, Ref>;
  since: number;
  attempts: number;
}

/** What the engine says of its own work counts only where nothing else is said, and once. */
function tellingCausesOf(tree: Explanation): Cause[] {
  const all = causesOf(tree);
  const telling = all.filter(({ end }) =>
    !end.isVague && end.wait?.state !== "acting" && end.wait?.state !== "declined"
  );
  return telling.length > 0 ? telling : all.slice(0, 1);
}

/** What needs a person first, then the most frequent. */
export async function obstaclesOf(
  trees: readonly Explanation[],
  rowOf: (id: string) => Row | undefined,
): Promise<MessageInitShape<typeof ObstacleSchema>[]> {
  const groups = new Map<string, Group>();
  for (const cause of trees.values().flatMap(tellingCausesOf)) {
    await longLoops.pause();
    const { end, path } = cause;
    const ref = path.findLast((step) => step.ref !== undefined)?.ref;
    if (ref === undefined) continue;
    const row = rowOf(ref.id);
    const words = end.wait?.reason ?? end.text;
    const reason = row ? generalReason(words, ref.id, row.name) : words;
    // The row knows when a harmless reason has lasted too long.
    const isOverdue = row?.state === MachineState.NEEDS_YOU && row.reason === reason;
    const isExpectedBack = row?.state === MachineState.CHANGING && reason === NOT_CONNECTED;
    const step = nextStepOf(
      isExpectedBack
        ? { text: REBOOTS, because: [], ref }
        : isOverdue
        ? { ...end, isFault: true }
        : end,
    );
    const key = `${Number(step.needsPerson)}${reason}`;
    const group = groups.get(key) ??
      { first: cause, step, machine: row ? ref.id : "", refs: new Map(), since: 0, attempts: 0 };
    groups.set(key, group);
    group.refs.set(ref.id, ref);
    const since = Math.max(0, Number(end.wait?.since?.seconds ?? 0));
    group.since = Math.min(group.since || since, since || group.since);
    group.attempts = Math.max(group.attempts, end.wait?.attempts ?? 0);
  }
  return [...groups]
    .sort(([, a], [, b]) =>
      Number(b.step.needsPerson) - Number(a.step.needsPerson) || b.refs.size - a.refs.size
    )
    .slice(0, MAX_OBSTACLES).map(([key, { first, step, refs, ...rest }]) => ({
      ...rest,
      reason: refs.size === 1 ? first.end.wait?.reason ?? first.end.text : key.slice(1),
      count: refs.size,
      refs: refs.values().take(MAX_REFS).toArray(),
      needsPerson: step.needsPerson,
      nextStep: step.text,
      command: step.command,
      chain: first.path.map(({ text, ref }) => ({ text, ...ref && { ref } })),
    }));
}
