// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import type { CountedRemoval } from "../../../proto/gen/batuta/membership_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { scaledDown, withoutRemoval } from "../../../resources/cluster/node_removal.ts";
import { withWipeRecord } from "../../../resources/cluster/wipe_consent.ts";
import { LABEL_FROM_CLASS } from "../../../resources/labels.ts";
import { countRemovals, losesTooMany } from "./counted_removals.ts";
import { fakeSet } from "./testing.ts";

const MINUTE_MS = 60_000;

function nodeOf(id: string, nowMs: number, isFromClass = false): Metadata {
  const labels = isFromClass ? { [LABEL_FROM_CLASS]: "" } : {};
  const { metadata } = fakeResource(MachineSetNode, id, {}, { labels });
  return { ...metadata, created: timestampFromMs(nowMs), updated: timestampFromMs(nowMs) };
}

/**
 * Runs steps that are a minute apart, and returns the number of the first that is held. `d` deletes the
 * oldest machine, `z` lowers the size, `c` cuts one off, `l` lists a new one, `f` takes one from the class,
 * and `w` waits for an hour.
 */
function firstHeld(role: "planes" | "workers", size: number, steps: string): number | undefined {
  const set = { ...fakeSet(undefined, role).metadata, updated: timestampFromMs(0) };
  const members = Array.from({ length: size }, (_, at) => nodeOf(`old-${at}`, 1, true));
  const cutOff: Metadata[] = [];
  let [counted, nowMs] = [[] as CountedRemoval[], 0];
  for (const [at, step] of [...steps].entries()) {
    nowMs += (step === "w" ? 60 : 1) * MINUTE_MS;
    if ("lf".includes(step)) members.push(nodeOf(`new-${at}`, nowMs, step === "f"));
    if (step === "c") cutOff.push(...members.splice(0, 1));
    for (const old of "dz".includes(step) ? members.splice(0, 1) : []) {
      const removed: Metadata = { ...old, phase: "tearingDown", updated: timestampFromMs(nowMs) };
      const node = step === "z" ? scaledDown(removed, members.length) : removed;
      if (losesTooMany({ set, members, cutOff, counted, nowMs }, [node])) return at + 1;
      counted = countRemovals(counted, [withWipeRecord(node, "scale-down")], nowMs);
      counted = countRemovals(counted, [], nowMs);
    }
  }
  return undefined;
}

Deno.test("removals that follow each other are held when they add up to a set or half of the control planes", () => {
  for (
    const [role, size, steps, expected] of [
      ["planes", 5, "ddd", 3],
      ["planes", 5, "zzz", 3],
      ["planes", 5, "dzd", 3],
      ["planes", 5, "ccd", 3],
      ["planes", 4, "zz", 2],
      ["planes", 3, "dfd", 3],
      ["workers", 3, "ddd", 3],
      ["workers", 3, "dfdfd", 5],
      ["workers", 2, "cd", 2],
    ] as const
  ) strictEqual(firstHeld(role, size, steps), expected, `${size} ${role}: ${steps}`);
});

Deno.test("scale-downs, replacements and removals that are an hour apart are not held", () => {
  for (
    const [role, size, steps] of [
      ["planes", 5, "dd"],
      ["planes", 5, "ddwd"],
      ["planes", 3, "dldldl"],
      ["planes", 3, "ldldld"],
      ["planes", 3, "zfzfzf"],
      ["planes", 3, "dfwdfwdf"],
      ["workers", 3, "dldldl"],
      ["workers", 2, "zffzzffzz"],
      ["workers", 20, "d".repeat(19)],
    ] as const
  ) strictEqual(firstHeld(role, size, steps), undefined, `${size} ${role}: ${steps}`);
});

Deno.test("a removal counts while it runs and for an hour more, unless it is canceled or approved", () => {
  const node = withWipeRecord({ ...nodeOf("a", 1), phase: "tearingDown" }, "scale-down");
  const dayMs = 1_440 * MINUTE_MS;
  const running = countRemovals(countRemovals([], [node], 2), [node], dayMs);
  const ended = countRemovals(running, [nodeOf("a", dayMs)], dayMs);
  deepStrictEqual(
    [
      running,
      countRemovals(ended, [], dayMs + 59 * MINUTE_MS),
      countRemovals(ended, [], dayMs + 60 * MINUTE_MS),
      countRemovals(running, [withoutRemoval(node)], dayMs),
      countRemovals(running, [withWipeRecord(node, "approval")], dayMs),
    ].map(({ length }) => length),
    [1, 1, 0, 0, 0],
  );
});

Deno.test("a jump of the clock does not shorten the hour in which a removal counts", () => {
  const node = withWipeRecord({ ...nodeOf("a", 1), phase: "tearingDown" }, "scale-down");
  const [dayMs, running] = [1_440 * MINUTE_MS, countRemovals([], [node], 2)];
  const ended = countRemovals(running, [], dayMs);
  const endedBehind = countRemovals(running, [], 10, 10 - dayMs);
  deepStrictEqual(
    [
      countRemovals(ended, [], 2 * dayMs + 59 * MINUTE_MS, dayMs),
      countRemovals(ended, [], 2 * dayMs + 60 * MINUTE_MS, dayMs),
      countRemovals(endedBehind, [], dayMs + 59 * MINUTE_MS),
    ].map(({ length }) => length),
    [1, 0, 1],
  );
});
