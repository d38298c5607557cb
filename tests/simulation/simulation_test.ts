// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual, ok } from "node:assert/strict";
import { fullTest } from "../support/full_tier.ts";
import { simulateRollout } from "./rollouts/patch_seeds.ts";
import { simulateSeeds } from "./simulate.ts";
import { simulate } from "./simulation.ts";

Deno.test("simulate() repeats a run exactly by its seed", async () => {
  const first = await simulate(4711, 60);
  const second = await simulate(4711, 60);
  deepStrictEqual(first, second);
  ok(first.trace.length > 100);
});

Deno.test("the engine converges after any sequence of changes, faults and crashes", () =>
  simulateSeeds("engine", 3, 20));

fullTest("simulateRollout() repeats a run exactly by its seed", async () => {
  const first = await simulateRollout(4711, 60);
  deepStrictEqual(await simulateRollout(4711, 60), first);
});

Deno.test("no two machines of a set are down at once, whenever the server is killed", () =>
  simulateSeeds("rollout", 1, 2));
