// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @parts 4

import { ok } from "node:assert/strict";
import { inThisPart } from "../../support/parts.ts";
import { type ChangeName, CHANGES, runKills, startKillSite } from "./kills.ts";

/** A sweep grows with the square of the writes, so the combined change is left to the seeds. */
const SWEPT = (Object.keys(CHANGES) as ChangeName[])
  .filter((name) => name !== "both upgrades and a reboot");

for (const change of inThisPart(SWEPT)) {
  Deno.test(`apply survives a kill before and after each write: ${change}`, async () => {
    const layout = { change, controlPlanes: 1, workers: 2 };
    let point = 1;
    for (;; point++) {
      await using user = await startKillSite(layout);
      if (await runKills(user, { ...layout, points: [point], pauseMs: 0 }) === 0) break;
    }
    ok(point > 8, `the run has had only ${point - 1} points`);
  });
}
