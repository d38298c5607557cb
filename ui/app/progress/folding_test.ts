// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { foldMachines } from "./folding.ts";

/** Numbers the machines from 1. The first is the canary. */
function fold(counts: Record<string, number>, more: Record<string, number> = {}): string {
  const machines = Object.entries(counts).flatMap(([phase, n]) => Array<string>(n).fill(phase))
    .map((phase, at) => ({ phase, number: at + 1, isCanary: at === 0 }));
  return foldMachines(machines, more)
    .map((one) => "hidden" in one ? `[${one.hidden} ${one.phase}]` : one.number).join(" ");
}

Deno.test("nine machines are all listed", () => {
  deepStrictEqual(fold({ verifying: 1, queued: 8 }), "1 2 3 4 5 6 7 8 9");
});

Deno.test("of 1,000 machines, the canary, the failed and those near their turn are listed", () => {
  deepStrictEqual(
    fold({ "done": 400, "rolled-back": 1, "applying": 2, "queued": 597 }),
    "1 [396 done] 398 399 400 401 402 403 404 405 406 [594 queued]",
  );
});

Deno.test("a gap opens for its own phase, and never hides just two machines", () => {
  deepStrictEqual(
    fold({ done: 10, queued: 7 }, { queued: 2 }),
    "1 [6 done] 8 9 10 11 12 13 14 15 16 17",
  );
});
