// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { createReleaseRule } from "./release_rule.ts";

/** One letter a minute: connected, away, away while its successor still joins, or not observed. */
function releaseMinutes(isAway: boolean, minutes: string): number[] {
  const isDue = createReleaseRule(isAway);
  return [...minutes].flatMap((letter, at) =>
    letter !== "-" &&
      isDue({ phase: letter === "j" ? "running" : "tearingDown" }, letter === "c", at * 60_000)
      ? at
      : []
  );
}

Deno.test("a machine that was away at the start is due when it is to leave, and stays due", () => {
  deepStrictEqual(releaseMinutes(true, "jjaa"), [2, 3]);
});

Deno.test("a machine that was seen connected is released only after a long absence", () => {
  deepStrictEqual(releaseMinutes(false, "caaaa"), [4]);
  deepStrictEqual(releaseMinutes(false, "jjjja"), [4]);
  deepStrictEqual(releaseMinutes(false, "aaacaaac"), []);
  deepStrictEqual(releaseMinutes(true, "jcaaa"), []);
});

Deno.test("the time in which the command or the server was away does not count", () => {
  deepStrictEqual(releaseMinutes(false, "ca---aaaa"), [8]);
  deepStrictEqual(releaseMinutes(true, "j---a"), []);
});
