// SPDX-License-Identifier: AGPL-3.0-or-later

/** Turns the frames of a cluster's progress into one line for each change, for a log. @module */

import { aboutDuration, oneLine } from "../../../lib/base/words.ts";
import type { ClusterProgress, Operation } from "../../../proto/gen/batuta/progress_pb.ts";
import { describeChange, describeCheck, listAdvice, nameOf, phaseOf } from "./render.ts";
import { keyOfOperation } from "../../../resources/cluster/operation_kinds.ts";

/** What a machine waits for is printed once it has stayed the same for this long, in ms. */
export const LASTING_WAIT_MS = 30_000;

/** Something whose lines are printed whenever its value changes. */
interface Entry {
  readonly key: string;
  readonly value: string;
  readonly lines: readonly string[];
  /** Its lines are printed only once the value has lasted this long. */
  readonly delayMs?: number;
}

function entriesOf(
  operation: Operation,
  key: string,
  secondsLeft: number,
  isFirst: boolean,
): Entry[] {
  const { title, phase, headline, obstacle, changes, machines, detail } = operation;
  const left = secondsLeft > 0 ? ` (${aboutDuration(secondsLeft)} left)` : "";
  const isNormal = phase === "progressing";
  const overall = {
    key,
    value: isNormal ? title : `${phase} ${obstacle?.code} ${obstacle ? headline : ""}`,
    lines: isNormal
      ? [oneLine(headline) + left]
      : [oneLine(headline), ...listAdvice(operation).map((one) => `  ${one}`)],
  };
  const once = (own: string, line: string): Entry => ({
    key: own,
    value: "",
    lines: [oneLine(line)],
  });
  const ofMachines = machines.flatMap((machine): Entry[] => {
    const { id, phase, checks, isCanary, text, step } = machine;
    const isSilent = phase === "queued" || phase === "done" && isFirst;
    const isInTurn = machine.state === "active" || machine.state === "blocked" && !isSilent;
    const why = phase === "skipped" ? `: ${text}` : "";
    const line = `${nameOf(machine)}: ${phaseOf(operation, machine)}${why}`;
    const results = checks.filter(({ result }) =>
      ["failed", "ineffective", ...isCanary ? ["passed", "untested"] : []].includes(result)
    );
    return [
      ...results.map((check) =>
        once(
          `${key} ${id} ${check.name} ${check.result}`,
          `${machine.name}: ${describeCheck(check)}`,
        )
      ),
      { key: `${key} ${id}`, value: `${phase} ${step}`, lines: isSilent ? [] : [oneLine(line)] },
      ...isNormal && isInTurn && text !== ""
        ? [{
          key: `${key} ${id} wait`,
          value: text,
          lines: [oneLine(`${nameOf(machine)}: ${text}`)],
          delayMs: LASTING_WAIT_MS,
        }]
        : [],
    ];
  });
  return [
    ...isNormal ? [overall] : [],
    ...changes.filter(({ number }) => number > 0n).map((change) =>
      once(`${key} ${change.number}`, describeChange(operation, change))
    ),
    ...ofMachines,
    ...detail && machines.every(({ state }) => state !== "active") && isNormal
      ? [once(`${key} ${detail}`, detail)]
      : [],
    ...isNormal ? [] : [overall],
  ];
}

/** Creates a function that returns the lines that are new in a frame. */
export function createRolloutLog(
  nowMs: () => number = Date.now,
): (progress: ClusterProgress) => string[] {
  const values = new Map<string, string>();
  const firstSeen = new Map<string, { readonly value: string; readonly atMs: number }>();
  return ({ operations, secondsLeft }) =>
    // The watch of an earlier patch would interrupt the lines of the present rollout.
    operations.filter(({ phase }, at) =>
      phase !== "watching" || at === 0 && operations.every((each) => each.phase === phase)
    )
      .flatMap((operation) => {
        const key = keyOfOperation(operation, operations);
        return entriesOf(operation, key, secondsLeft, !values.has(key));
      })
      .flatMap(({ key, value, lines, delayMs = 0 }) => {
        const earlier = firstSeen.get(key);
        const atMs = earlier?.value === value ? earlier.atMs : nowMs();
        firstSeen.set(key, { value, atMs });
        if (values.get(key) === value || Math.abs(nowMs() - atMs) < delayMs) return [];
        values.set(key, value);
        return lines;
      });
}
