// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { ctl, within } from "../support/server_process.ts";
import { CLUSTER, DEADLINE_MS, has, startEmptyCluster } from "./empty_cluster.ts";

Deno.test("only the canary is drained, before its change, and without a cordon", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup);
  await site.add("control-planes");
  const workers = [await site.add("workers"), await site.add("workers")];
  const findCluster = () => [...site.world.clusters().values()][0];
  await site.settled(() => findCluster()?.nodes.list().filter((n) => n.isReady).length === 3);
  const cluster = findCluster();
  ok(cluster);
  const web = { namespace: "shop", name: "web", replicas: 2, minAvailable: 2 };
  cluster.pods.deploy(web);
  const file = await Deno.makeTempFile();
  cleanup.defer(() => Deno.remove(file));
  const plan = async (data: string): Promise<string> => {
    await Deno.writeTextFile(file, data);
    const command = ["patch", "create", "p", "-c", CLUSTER, "-f", file, "--dry-run"];
    return (await ctl(site.server, ...command))[1].replaceAll(/\s+/g, " ");
  };
  /** Rolls a patch out, and returns the state of each worker at the moment of its change. */
  const rollOut = async (data: string, mark: string): Promise<string[]> => {
    const seen = new Map<string, string>();
    using watches = new DisposableStack();
    for (const worker of workers) {
      watches.defer(worker.onChange(() => {
        const node = worker.view().hostname;
        if (seen.has(node) || !has(mark)(worker)) return;
        const serves = cluster.pods.list(node).some(({ workload }) => workload === web.name);
        const state = cluster.nodes.find(node)?.unschedulable ? "cordoned" : "open";
        seen.set(node, `${state} ${serves ? "serving" : "empty"}`);
      }));
    }
    await site.patch(mark, data, "workers");
    await site.settled(() => seen.size === workers.length);
    const isOpen = () => cluster.nodes.list().every(({ unschedulable }) => !unschedulable);
    await within(DEADLINE_MS, "no node is cordoned", isOpen);
    return [...seen.values()];
  };

  const sysctl = (key: string) => `machine: {sysctls: {vm.${key}: "10"}}`;
  match(
    await plan(sysctl("swappiness")),
    /stay on their nodes .*shop\/web\S* \(PodDisruptionBudget\)/,
  );
  deepStrictEqual(await rollOut(sysctl("swappiness"), "swappiness"), [
    "open serving",
    "open serving",
  ]);
  web.minAvailable = 1;
  match(
    await plan(sysctl("dirty_ratio")),
    /Drains the stateless replicas from the canary before the change/,
  );
  deepStrictEqual(await rollOut(sysctl("dirty_ratio"), "dirty_ratio"), [
    "open empty",
    "open serving",
  ]);
  match(
    await plan("machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.34.0'}}"),
    /not rolled back automatically, because the rollback has a risk: .*kubelet/,
  );
});
