// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual } from "node:assert/strict";
import { fullTest } from "../support/full_tier.ts";
import { simulateServices } from "./services/history.ts";
import { simulateSeeds } from "./simulate.ts";

fullTest("simulateServices() repeats a run exactly by its seed", async () => {
  deepStrictEqual(await simulateServices(4711), await simulateServices(4711));
});

Deno.test("a green run leaves no work undone, and a repeated rolling update stays within serial", () =>
  simulateSeeds("services", 4, 60));
