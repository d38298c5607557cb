// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A machine that a patch has broken gets its earlier patches back, unattended.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { findResource, putResource, replaceResource } from "../../cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ctl, listResources, within } from "../support/server_process.ts";
import { DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

const GOOD = "machine: {kubelet: {extraArgs: {max-pods: '200'}}}\n";
const BAD = "machine: {kubelet: {extraArgs: {max-podz: '200'}}}\n";

Deno.test("the first machine heals itself", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup, undefined, { automaticRollback: true });
  const { server, server: { state } } = site;
  await site.patch("500-pods", GOOD, "workers");
  const plane = await site.add("control-planes");
  const workers = [await site.add("workers"), await site.add("workers")];
  const areWhole = () => workers.every((each) => each.view().isReady && has("max-pods")(each));
  const rollback = async () => (await listResources(state, ConfigRollback))[0]?.spec;
  const healed = () =>
    within(DEADLINE_MS, "the rollback is complete", async () => {
      ok(workers.filter(has("max-podz")).length <= 1);
      return (await rollback())?.isComplete === true && areWhole();
    });
  await site.settled(() => servesApi(plane) && areWhole());
  match((await ctl(server, "patch", "retry", "one"))[1], /no config patch .* was rolled back/);

  await t.step("the patch stays stored, held and reported, also after a server crash", async () => {
    await site.patch("500-pods", BAD, "workers");
    await healed();
    await server.end("SIGKILL");
    await server.start();
    let text = "";
    await within(DEADLINE_MS, "explain reports the hold", async () => {
      [, text] = await ctl(server, "explain", "cluster", "one");
      return text.includes("the change is held") && text.includes("a change was rolled back");
    });
    match(text, /kubelet keeps exiting.*\(config patch "500-pods"\)/);
    match(text, /unknown flag: --max-podz/);
    match(text, /batuta ctl patch retry one/);
    strictEqual((await ctl(server, "cluster", "status", "one", "--wait", "2s"))[0], 1);
    strictEqual((await findResource(state, ConfigPatch, "500-pods"))?.spec.data, BAD);
    ok(areWhole());
  });

  await t.step("a retry applies the patch again, and a pause holds its rollback", async () => {
    strictEqual((await ctl(server, "patch", "retry", "one"))[0], 0);
    await within(DEADLINE_MS, "a worker has the patch", () => workers.some(has("max-podz")));
    await setPause({});
    await within(
      DEADLINE_MS,
      "the rollback waits",
      async () => /paused/.test((await rollback())?.skipReason ?? ""),
    );
    ok(workers.some(has("max-podz")));
    await setPause(undefined);
    await healed();
  });

  await t.step("automatic revert still edits the patch, which ends the rollback", async () => {
    const cluster = await findResource(state, Cluster, "one");
    ok(cluster);
    const annotations = { ...cluster.metadata.annotations, [SETTINGS.autoRevertMs.key]: "0s" };
    await replaceResource(state, Cluster, cluster, { spec: cluster.spec, annotations });
    await site.settled(areWhole);
    strictEqual((await findResource(state, ConfigPatch, "500-pods"))?.spec.data, GOOD);
    deepStrictEqual(await listResources(state, ConfigRollback), []);
  });

  function setPause(pause: Record<string, never> | undefined): Promise<unknown> {
    const spec = { controlPlaneWatch: "0s", patchAttempt: 1, pause };
    return putResource(state, ClusterMaintenance, { id: "one", spec });
  }
});
