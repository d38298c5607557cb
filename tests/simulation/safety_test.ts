// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { createCluster } from "./safety/cluster.ts";
import { followAdvice } from "./safety/progress.ts";
import { simulateSafety } from "./safety/safety.ts";
import { Site } from "./safety/site.ts";
import { simulateSeeds } from "./simulate.ts";

Deno.test("simulateSafety() repeats a run exactly by its seed", async () => {
  deepStrictEqual(await simulateSafety(1), await simulateSafety(1));
});

Deno.test("no operation endangers data or the quorum, and each ends once the faults stop", () =>
  simulateSeeds("safety", 30));

Deno.test("the user repairs a failing Job before a retry only if the rollback names a health check", async () => {
  await using site = new Site(1);
  await createCluster(site.world, site.user);
  await site.step();
  site.world.isJobFailing = true;
  const follow = (reason: string) =>
    followAdvice(site, { code: "PatchRolledBack", id: "m1", reason }, Infinity);
  await follow("a change was rolled back: the kubelet fails");
  strictEqual(site.world.isJobFailing, true);
  await follow('a change was rolled back: the job probe fails: health check "one" fails');
  strictEqual(site.world.isJobFailing, false);
});
