// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { notStrictEqual, ok } from "node:assert/strict";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { addWorkloads } from "../applications/deployment.ts";
import { startCluster } from "../world/cluster.ts";
import { MINUTE_MS } from "../world/site.ts";
import { CLUSTER } from "../world/world.ts";
import { Cell } from "./cell.ts";

Deno.test("a leader that reboots without a drain returns as the standby, and stops nothing", async () => {
  const site = await startCluster({ controlPlanes: 1, workers: 2 });
  await using cell = new Cell("patch that reboots", site);
  await site.user.edit(Cluster, CLUSTER, {}, { [SETTINGS.drain.key]: "basic" });
  const workloads = await addWorkloads(site, ["leader"]);
  await site.pass(1.5 * MINUTE_MS);
  const findLeader = () => workloads.podsOf("leader").find(({ isReady }) => isReady);
  const first = findLeader();
  await cell.start();
  await site.until("the leader goes down", () => findLeader() !== first, 15 * MINUTE_MS);
  await site.until("the standby leads", () => findLeader() !== undefined, 5 * MINUTE_MS);
  notStrictEqual(findLeader(), first);
  await cell.finishes();
  ok(first && workloads.podsOf("leader").includes(first), "the former leader was not evicted");
});
