// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { ServerReason } from "../../resources/reasons/server.ts";
import { ServerFault } from "../../resources/system/server.ts";
import { peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { ClusterRepairStatus } from "../../resources/maintenance/cluster_repair_status.ts";
import { repetitions } from "../support/full_tier.ts";
import { createCluster } from "./safety/cluster.ts";
import { waitUntil } from "./safety/commands.ts";
import type { Machine } from "./world/machine.ts";
import { Site } from "./safety/site.ts";
import { CLUSTER } from "./world/world.ts";

const MINUTE_MS = 60_000;

/** A cluster from a class, whose rule reboots after 90 seconds and replaces after another 90. */
async function startWithRepair(seed: number): Promise<{ site: Site; worker: Machine }> {
  const site = new Site(seed, {
    controlPlanes: 3,
    hasRepair: true,
    hasClass: true,
    hasProvider: false,
    hasAutoscaler: false,
    hasGit: false,
    hasWindows: false,
  });
  await createCluster(site);
  await waitUntil(site, 2 * MINUTE_MS);
  const [worker] = site.user.staying(false);
  ok(worker);
  return { site, worker };
}

function listRepairs({ world }: Site): string[] {
  const { events = [] } = peekResource(world.state, ClusterRepairStatus, CLUSTER)?.spec ?? {};
  return events.map(({ what }) => what);
}

for (const [seed, minutes] of repetitions([[1, 5], [2, 5], [3, 2.5]] as const)) {
  Deno.test(`auto-repair leaves a machine alone whose tunnel returns (seed ${seed})`, async () => {
    const { site, worker } = await startWithRepair(seed);
    await using _ = site;
    const { boots } = worker;
    worker.tunnelCutUntilMs = site.world.nowMs + minutes * MINUTE_MS;
    await waitUntil(site, (minutes + 2) * MINUTE_MS);
    deepStrictEqual(listRepairs(site), ["unreachable", "recovered"]);
    strictEqual(worker.boots, boots);
  });
}

Deno.test("auto-repair replaces a machine that has no power", async () => {
  const { site, worker } = await startWithRepair(1);
  await using _ = site;
  worker.cutPower(Infinity);
  await waitUntil(site, 10 * MINUTE_MS, () => listRepairs(site).includes("replace"));
  deepStrictEqual(listRepairs(site), ["unreachable", "replace"]);
});

for (const [code, isListed] of [["SiteUnreachable", true], ["ServerClockSkew", false]] as const) {
  Deno.test(`auto-repair neither reboots nor replaces under ${code}, and then goes on`, async () => {
    const { site, worker } = await startWithRepair(1);
    await using _ = site;
    const spec = { message: code, machines: isListed ? [worker.id] : [] };
    await putResource(site.world.state, ServerFault, { id: code, spec });
    worker.cutPower(Infinity);
    await waitUntil(site, 10 * MINUTE_MS);
    deepStrictEqual(listRepairs(site), []);
    await removeResource(site.world.state, ServerFault, code);
    await waitUntil(site, 10 * MINUTE_MS, () => listRepairs(site).includes("replace"));
    deepStrictEqual(listRepairs(site), ["unreachable", "replace"]);
  });
}

Deno.test("auto-repair reboots no connected machine while it could not join again", async () => {
  const { site, worker } = await startWithRepair(1);
  await using _ = site;
  const [id, { boots }] = [ServerReason.ServerCertificateExpired.code, worker];
  await putResource(site.world.state, ServerFault, {
    id,
    spec: { message: id, blocksJoins: true },
  });
  worker.isHung = true;
  worker.components?.breakKubelet();
  await waitUntil(site, 6 * MINUTE_MS);
  strictEqual(worker.boots, boots);
  await removeResource(site.world.state, ServerFault, id);
  await waitUntil(site, 6 * MINUTE_MS, () => worker.boots > boots);
  strictEqual(worker.boots, boots + 1);
});

Deno.test("the repair status of a cluster does not name the networks of others", async () => {
  const { site, worker } = await startWithRepair(1);
  await using _ = site;
  const { code, message } = ServerReason.SiteUnreachable("all machines in 192.0.2.0/24");
  const spec = { message, machines: [worker.id] };
  await putResource(site.world.state, ServerFault, { id: code, spec });
  worker.cutPower(Infinity);
  const readReason = () =>
    peekResource(site.world.state, ClusterRepairStatus, CLUSTER)?.spec.reason ?? "";
  await waitUntil(site, 10 * MINUTE_MS, () => readReason() !== "");
  match(readReason(), /is not repaired: \D*SiteUnreachable\D*$/);
});
