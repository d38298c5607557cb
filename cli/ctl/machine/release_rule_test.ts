// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { createReleaseRule } from "./release_rule.ts";

/** One letter a minute: connected, away, or away while its successor still joins. */
function releaseMinutes(isAway: boolean, minutes: string): number[] {
  const isDue = createReleaseRule(isAway);
  return [...minutes].flatMap((letter, at) =>
    isDue({ phase: letter === "j" ? "running" : "tearingDown" }, letter === "c", at * 60_000)
      ? at
      : []
  );
}

Deno.test("a machine that was away at the start is released once, when it is to leave", () => {
  deepStrictEqual(releaseMinutes(true, "jjaa"), [2]);
});

Deno.test("a machine that was seen connected is released only after a long absence", () => {
  deepStrictEqual(releaseMinutes(false, "caaaaa"), [4]);
  deepStrictEqual(releaseMinutes(false, "jjjja"), [4]);
  deepStrictEqual(releaseMinutes(false, "aaacaaac"), []);
  deepStrictEqual(releaseMinutes(true, "jcaaa"), []);
});
