// SPDX-License-Identifier: AGPL-3.0-or-later

/** The stabilization period that each kind of change gets on a control plane. @module */

import { strictEqual } from "node:assert/strict";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { CLUSTER } from "../world/world.ts";
import { startCluster } from "../world/cluster.ts";
import type { RolloutSite } from "../world/site.ts";

const LABEL = 'machine: {nodeLabels: {a: "1"}}';
const KUBELET = 'machine: {kubelet: {extraArgs: {v: "1"}}}';
const SYSCTL = 'machine: {sysctls: {a: "1"}}';

async function start(): Promise<RolloutSite> {
  const site = await startCluster({ controlPlanes: 1, workers: 0 });
  site.stepMs = 1_000;
  return site;
}

async function apply(site: RolloutSite, id: string, patch: string): Promise<void> {
  const before = site.controlPlanes[0]?.config;
  await site.user.patch(id, patch);
  await site.until("the patch is applied", () => site.controlPlanes[0]?.config !== before);
}

/** The last period that the user is told of before the machine passes. It must really have passed. */
async function awaitGate(site: RolloutSite): Promise<number> {
  const startMs = site.world.nowMs;
  let seconds = 0;
  await site.until("the machine passes", () => {
    const reasons = site.server?.waits.map(({ reason }) => reason).join() ?? "";
    seconds = Number(/stabilization period of (\d+)s/.exec(reasons)?.[1] ?? seconds);
    return site.list(ClusterMachineConfigStatus).every(({ spec }) => !spec.gate);
  });
  site.expect("the period has ended", site.world.nowMs - startMs >= seconds * 1_000);
  return seconds;
}

Deno.test("the effect table selects the period, unless the user has set one", async () => {
  await using site = await start();
  for (const [patch, seconds] of [[LABEL, 5], [KUBELET, 10], [SYSCTL, 25]] as const) {
    await apply(site, `patch-${seconds}`, patch);
    strictEqual(await awaitGate(site), seconds, patch);
  }
  await site.user.edit(ClusterMaintenance, CLUSTER, { controlPlaneWatch: "30s" });
  await apply(site, "other", LABEL.replace("a:", "b:"));
  strictEqual(await awaitGate(site), 30);
});

Deno.test("a label does not shorten the period of a change that has not passed", async () => {
  await using site = await start();
  await apply(site, "first", SYSCTL);
  await apply(site, "second", LABEL);
  strictEqual(await awaitGate(site), 25);
});

Deno.test("a label that reboots against the effect table gets the full period", async () => {
  await using site = await start();
  await apply(site, "label", LABEL.replace("{a:", "{udev:"));
  strictEqual(await awaitGate(site), 25);
});

Deno.test("a restart that the effect table does not predict brings the full period", async () => {
  await using site = await start();
  await apply(site, "label", LABEL);
  for (const { components, config } of site.controlPlanes) {
    if (config) components?.apply({ ...config.settings.flags, kubelet: "v: 2" }, site.world.nowMs);
  }
  strictEqual(await awaitGate(site), 25);
});
