// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides what a successful run of `soulctl apply` stores in the state file. @module */

import { listedNames } from "../../lib/base/words.ts";
import type { Plan } from "../../soulstack/destiny/plan/plan.ts";
import type { RunAction } from "../../soulstack/destiny/plan/run.ts";
import { parseTags } from "../../soulstack/destiny/plan/tags.ts";
import type { ApplyOptions } from "./local_order.ts";
import type { Progress } from "./progress.ts";
import { inputAfter, keepsInput, NO_INPUT, type StoredState, writeState } from "./state_file.ts";
import type { Target } from "./targets.ts";

interface Start {
  /** Absent until a run has created the incarnation. */
  readonly before: StoredState | undefined;
  readonly targets: readonly Target[];
}

/**
 * A complete run stores the state and the input. One that has skipped only unreachable hosts stores
 * the input and those hosts, so that the next run does not undo it.
 */
export function saveState(
  { what, isDry, members, sids }: Plan,
  { state: value, references = [], secretPaths }: RunAction & { kind: "commit" },
  { before: stored, targets }: Start,
  { state: file, tags, skipTags }: ApplyOptions,
  progress: Progress,
): void {
  if (!("scenario" in what)) return;
  const write = ({ state, skippedHosts }: Omit<StoredState, "input">, path: string): void => {
    const input = inputAfter(what, stored?.input ?? NO_INPUT, state);
    writeState(path, what.service, what.incarnation.name, { state, input, skippedHosts });
  };
  let skippedHosts = stored?.skippedHosts ?? [];
  if (file === undefined || isDry) {
    if (!isDry && what.scenario.stateChanges.length > 0) {
      progress.note("The state is not saved without --state FILE");
    }
  } else if (value !== undefined) {
    if (keepsInput(what)) skippedHosts = [];
    write({ state: { value, references, secretPaths }, skippedHosts }, file);
  } else {
    progress.note("The state is not changed, because the run left out tasks or hosts");
    const isLimited = parseTags(tags, skipTags) || targets.some(({ settings }) => !settings);
    if (stored && keepsInput(what) && !isLimited) {
      skippedHosts = [...new Set(members.map(({ sid }) => sid)).difference(new Set(sids))];
      write({ state: stored.state, skippedHosts }, file);
    }
  }
  if (skippedHosts.length === 0) return;
  progress.note(
    `The stored input was applied without ${listedNames(skippedHosts)}: run converge on all hosts`,
  );
}
