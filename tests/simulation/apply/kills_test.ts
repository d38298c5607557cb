// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok } from "node:assert/strict";
import { fullTest } from "../../support/full_tier.ts";
import { simulateSeeds } from "../simulate.ts";
import { type ChangeName, CHANGES, runKills, startKillSite } from "./kills.ts";

Deno.test("apply survives kills at random writes", () => simulateSeeds("apply", 2, 36));

for (const change of Object.keys(CHANGES) as ChangeName[]) {
  fullTest(`apply survives a kill before and after each write: ${change}`, async () => {
    const layout = { change, controlPlanes: 1, workers: 2 };
    let point = 1;
    for (;; point++) {
      await using user = await startKillSite(layout);
      if (await runKills(user, { ...layout, points: [point], pauseMs: 0 }) === 0) break;
    }
    ok(point > 8, `the run has had only ${point - 1} points`);
  });
}
