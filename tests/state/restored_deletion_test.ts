// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { deepStrictEqual } from "node:assert/strict";
import { CLUSTER, createCluster, isReady } from "../support/emulated_cluster.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { findResource, findResources } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { startReadoptSite } from "./readopt_site.ts";
import { unprotect } from "../support/unprotect.ts";

Deno.test("a cluster that was being deleted runs on, until it is deleted again", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, until, check, ...site } = await startReadoptSite(cleanup);
  const machines = [await site.plugIn(), await site.plugIn()] as const;
  await createCluster(state, [machines[0].uuid], [machines[1].uuid]);
  await until("the cluster is ready", () => isReady(state));
  for (const machine of machines) await machine.powerOff();
  await unprotect(state, CLUSTER);
  await state.teardown(refOf(Cluster, CLUSTER));
  await until(
    "the removals are final",
    async () =>
      (await findResources(state, ClusterMachine)).every(({ metadata }) =>
        metadata.phase !== "running"
      ),
  );
  await site.backUp();
  await site.restore();
  await until("both are compared", async () => (await check())?.pending.length === 0);
  const before = site.disruptions();
  await site.resume();
  await site.untilSettled();
  deepStrictEqual(site.disruptions(), before);
  await unprotect(state, CLUSTER);
  await state.teardown(refOf(Cluster, CLUSTER));
  await until("the cluster is gone", async () => !await findResource(state, Cluster, CLUSTER));
  deepStrictEqual(machines.map(({ calls }) => calls.get("Reset")), [1, 1]);
});
