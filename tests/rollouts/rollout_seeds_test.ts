// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { match } from "node:assert/strict";
import { simulateBadChange } from "../simulation/rollouts/patch_seeds.ts";
import { simulateSeeds } from "../simulation/simulate.ts";

Deno.test(
  "no set has too many machines down in a rollout, whenever the server is killed",
  () => simulateSeeds("rollout", 5),
);

Deno.test("a bad change reaches no more machines than a set allows, and its revert heals them", () =>
  simulateSeeds("bad-change", 8));

Deno.test("the simulation detects a health gate that relies on Talos's readiness", async () => {
  const found: string[] = [];
  for (let seed = 1; seed <= 40 && !/have run with/.test(found.join()); seed++) {
    found.push(...(await simulateBadChange(seed, undefined, { hasEvidence: false })).problems);
  }
  match(found.join(), /have run with "no-such-value/);
});
