// SPDX-License-Identifier: AGPL-3.0-or-later

// @tier ci

import { doesNotMatch, match } from "node:assert/strict";
import { fullTest } from "../../support/full_tier.ts";
import { createCluster } from "../safety/cluster.ts";
import { waitUntil } from "../safety/commands.ts";
import { failLater } from "../safety/rollbacks.ts";
import { Site } from "../safety/site.ts";
import { startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import { NEXT } from "./operations.ts";

Deno.test("a rolled-back worker that waits for the budget leaves its slot to the broken ones", async () => {
  const profile = { controlPlanes: 1, workers: 3, budget: 1, isStrict: true, hasWaves: false };
  await using site = new Site(5, { ...profile, hasWindows: false, hasAddressList: false });
  const { user } = site;
  await createCluster(site);
  await waitUntil(site, MINUTE_MS);
  await failLater(site);
  await user.patches.change("udev");
  await user.patches.revert();
  const areHealthy = () => user.staying(false).every(({ components }) => components?.isHealthy);
  site.base.expect("all workers recover", await waitUntil(site, 15 * MINUTE_MS, areHealthy));
});

fullTest("explain offers no undo for a rollback of Kubernetes that fails", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  const { site } = fixture;
  const explainFailure = async (): Promise<string> => {
    await fixture.wait(6);
    await site.until("it fails", () => site.waitCodes.includes("KubernetesUpgradeFailed"));
    return (await fixture.run(["explain", "one"])).output;
  };
  await fixture.ctl(`cluster upgrade one --kubernetes ${NEXT.kubernetes} --no-wait`);
  fixture.crashKubelet(await fixture.nextCall("configure", "cp"));
  match(await explainFailure(), /rollout undo one\/kubernetes/);
  await fixture.ctl("rollout undo one/kubernetes --no-wait");
  doesNotMatch(await explainFailure(), /rollout undo one\/kubernetes/);
});

fullTest(
  "explain offers no retry of a patch while its rollback has not repaired the machine",
  async () => {
    await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
    const { site } = fixture;
    await fixture.patch("a", 'machine: {kubelet: {extraArgs: {v: "1"}}}', "--no-wait");
    const name = await fixture.nextCall("configure", "worker");
    fixture.crashKubelet(name);
    await fixture.nextCall("configure", name);
    await fixture.wait(3);
    const advice = await fixture.ctl("explain one");
    match(advice, /Reboot worker-1[^]*PatchRolledBack/);
    doesNotMatch(advice, /rollout resume/);
    fixture.machine(name).cutPower(5_000);
    await site.until("it recovers", () => fixture.machine(name).isReady);
    await fixture.wait(3);
    match(await fixture.ctl("explain one"), /rollout resume one\/config/);
  },
);
