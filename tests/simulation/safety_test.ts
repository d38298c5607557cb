// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { createCluster } from "./safety/cluster.ts";
import { waitUntil } from "./safety/commands.ts";
import { carryOut } from "./safety/remedies.ts";
import { simulateSafety } from "./safety/safety.ts";
import { Site } from "./safety/site.ts";
import { simulateSeeds } from "./simulate.ts";
import { fullTest } from "../support/full_tier.ts";

fullTest("simulateSafety() repeats a run exactly by its seed", async () => {
  deepStrictEqual(await simulateSafety(1), await simulateSafety(1));
});

Deno.test("no operation endangers data or the quorum, and each ends once the faults stop", () =>
  simulateSeeds("safety", 2, 20));

Deno.test("the user repairs a failing Job before a retry only if the rollback names a health check", async () => {
  await using site = new Site(1);
  await createCluster(site);
  await site.step();
  site.world.isJobFailing = true;
  const follow = (reason: string) =>
    carryOut(site, {
      action: "command",
      args: ["rollout", "undo", "one/config"],
      machines: [],
      problem: {
        code: "PatchRolledBack",
        reason,
      },
    });
  await follow("a change was rolled back: the kubelet fails");
  strictEqual(site.world.isJobFailing, true);
  await follow('a change was rolled back: the job probe fails: health check "one" fails');
  strictEqual(site.world.isJobFailing, false);
});

Deno.test("a revert is due on a machine that has the mistake, once the user has taken it back", async () => {
  await using site = new Site(1, { hasWindows: false });
  const { world, user: { patches } } = site;
  await createCluster(site);
  await site.step();
  await patches.breakComponent("kubelet", false);
  const findBroken = () => world.machines.find((each) => patches.areAppliedTo(each));
  strictEqual(await waitUntil(site, 600_000, () => findBroken() !== undefined), true);
  const broken = { config: findBroken()?.config };
  strictEqual(patches.isRevertDue(broken), false);
  await patches.revert();
  strictEqual(patches.isRevertDue(broken), true);
});
