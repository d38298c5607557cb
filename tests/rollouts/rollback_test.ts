// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A machine that a patch has broken gets its earlier patches back, unattended.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { findResource, putResource, replaceResource } from "../../lib/cosi/typed.ts";
import { createRepository, serveHttps } from "../../adapters/git/testing.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { GitSourceService } from "../../proto/gen/batuta/git_source_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { AutoRevertStatus } from "../../resources/config/health_gate_failure.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { ctl, listResources, TALOS_VERSION, within } from "../support/server_process.ts";
import { DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

const GOOD = "machine: {kubelet: {extraArgs: {max-pods: '200'}}}\n";
const BAD = "machine: {kubelet: {extraArgs: {max-podz: '200'}}}\n";

function template(plane: EmulatedMachine, workers: EmulatedMachine[], patch: string): string {
  return `{kind: Cluster, name: one, talos: {version: v${TALOS_VERSION}}, kubernetes: {version: v1.34.1}}
---
{kind: ControlPlane, machines: [${plane.uuid}]}
---
kind: Workers
machines: [${workers.map(({ uuid }) => uuid)}]
patches: [{idOverride: 500-pods, inline: {${patch.trim()}}}]
`;
}

Deno.test("the first machine heals itself", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup);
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
    match(text, /batuta ctl rollout resume one\/config/);
    strictEqual((await ctl(server, "cluster", "status", "one", "--timeout", "2s"))[0], 1);
    strictEqual((await findResource(state, ConfigPatch, "500-pods"))?.spec.data, BAD);
    ok(areWhole());
  });

  await t.step(
    "a retry applies the patch again, and a pause or a lock holds its rollback",
    async () => {
      strictEqual((await ctl(server, "rollout", "resume", "one/config"))[0], 0);
      await within(DEADLINE_MS, "a worker has the patch", () => workers.some(has("max-podz")));
      await setPause({});
      await within(
        DEADLINE_MS,
        "the rollback waits",
        async () => /paused/.test((await rollback())?.skipReason ?? ""),
      );
      const { uuid = "" } = workers.find(has("max-podz")) ?? {};
      strictEqual((await ctl(server, "rollout", "skip", uuid))[0], 0);
      await setPause(undefined);
      strictEqual((await ctl(server, "cluster", "status", "one", "--timeout", "6s"))[0], 1);
      match((await rollback())?.skipReason ?? "", /locked/);
      ok(workers.some(has("max-podz")));
      strictEqual((await ctl(server, "rollout", "resume", uuid))[0], 0);
      await healed();
    },
  );

  await t.step("automatic revert still edits the patch, which ends the rollback", async () => {
    const cluster = await findResource(state, Cluster, "one");
    ok(cluster);
    const annotations = { ...cluster.metadata.annotations, [SETTINGS.autoRevertMs.key]: "0s" };
    await replaceResource(state, Cluster, cluster, { spec: cluster.spec, annotations });
    await within(DEADLINE_MS, "the revert is decided", async () => {
      const [decision] = (await findResource(state, AutoRevertStatus, "one"))?.spec.reverts ?? [];
      strictEqual(decision?.reason ?? "", "");
      return decision !== undefined;
    });
    await site.settled(areWhole);
    strictEqual((await findResource(state, ConfigPatch, "500-pods"))?.spec.data, GOOD);
    deepStrictEqual(await listResources(state, ConfigRollback), []);
  });

  await t.step("a patch from git is rolled back, and the next commit ends that", async () => {
    await using repository = await createRepository();
    await using git = await serveHttps(repository);
    await using open = new AsyncDisposableStack();
    const dial = (signal: AbortSignal) =>
      dialTcp({ hostname: "127.0.0.1", port: server.apiPort, signal });
    const channel = open.adopt(createChannel({ dial, authority: "test" }), (each) => each.close());
    const sources = createClient(GitSourceService, channel);
    const commit = (patch: string) =>
      repository.commit({ "one.yaml": template(plane, workers, patch) });
    await commit(BAD);
    const { url, ca, password } = git.remote;
    await sources.add({ name: "git", settings: { url, ca }, credentials: { password } });
    const sync = async (): Promise<void> => {
      const { status } = await sources.sync({ name: "git" });
      deepStrictEqual([status?.code, status?.errors, status?.drift], ["", [], []]);
    };
    await sync();
    await healed();
    await sync();
    match((await findResource(state, ConfigPatch, "500-pods"))?.spec.data ?? "", /max-podz/);
    ok(areWhole() && !workers.some(has("max-podz")));
    await commit(GOOD.replace("200", "201"));
    await sync();
    await site.settled(() => areWhole() && workers.every(has('"201"')));
    deepStrictEqual(await listResources(state, ConfigRollback), []);
  });

  function setPause(pause: Record<string, never> | undefined): Promise<unknown> {
    const spec = { controlPlaneWatch: "0s", patchAttempt: 1, pause };
    return putResource(state, ClusterMaintenance, { id: "one", spec });
  }
});
