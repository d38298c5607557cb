// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok, strictEqual } from "node:assert/strict";
import { readClusterPods } from "../../../controllers/rollout/drain/replicas.ts";
import { TestCluster } from "../../../controllers/rollout/drain/testing_cluster.ts";
import type { App } from "../../../controllers/rollout/drain/testing_objects.ts";
import { TestRollout } from "../../../controllers/rollout/drain/testing_rollout.ts";
import { estimateReplicaWaitMs } from "./replica_waits.ts";

const NODES = ["a", "b", "c"];

for (const [operation, kind] of [["patch", "canary"], ["reboot", "reboot"]] as const) {
  Deno.test(`the waits of a ${operation} for replicas are estimated within a factor of two`, async () => {
    const measure = async (...apps: App[]): Promise<[number, number]> => {
      const cluster = new TestCluster(NODES, 8, apps, () => 0);
      cluster.advance(60_000);
      for (const pod of cluster.pods) pod.readyChangedMs = pod.createdMs + (pod.app.startMs ?? 0);
      const pods = await readClusterPods((path) => Promise.resolve(cluster.list(path)));
      const startMs = cluster.nowMs;
      await new TestRollout(cluster, operation).run(30);
      return [
        cluster.nowMs - startMs,
        estimateReplicaWaitMs(pods, { kind, nodes: new Set(NODES), exempt: [] }, 1),
      ];
    };
    const [emptyMs] = await measure();
    for (const startMs of [10_000, 40_000, 120_000]) {
      const [realMs, estimateMs] = await measure({ name: "web", nodes: NODES, startMs });
      const ratio = estimateMs / (realMs - emptyMs);
      ok(ratio > 0.5 && ratio < 2, `${estimateMs} ms for ${realMs - emptyMs} ms`);
    }
  });
}

Deno.test("a replica that has recovered from an outage does not count as a slow starter", async () => {
  const estimate = async (lastStartsMs: readonly number[]): Promise<number> => {
    const cluster = new TestCluster(NODES, 8, [{ name: "web", nodes: NODES }], () => 0);
    cluster.advance(600_000);
    cluster.pods.forEach((pod, at) => pod.readyChangedMs = pod.createdMs + (lastStartsMs[at] ?? 0));
    const pods = await readClusterPods((path) => Promise.resolve(cluster.list(path)));
    return estimateReplicaWaitMs(pods, { kind: "reboot", nodes: new Set(NODES), exempt: [] }, 1);
  };
  const quickMs = await estimate([2_000, 2_000, 2_000]);
  for (const ms of [100_000, 400_000]) strictEqual(await estimate([2_000, ms, ms]), quickMs);
  // A restart of each kubelet in turn has made them unready for a moment.
  strictEqual(await estimate([420_000, 460_000, 500_000]), await estimate([0, 0, 0]));
});

Deno.test("replicas of different ages that recovered together do not count as slow starters", async () => {
  const estimate = async (readyAtMs: (createdMs: number) => number): Promise<number> => {
    const cluster = new TestCluster(NODES, 8, [{ name: "web", nodes: NODES }], () => 0);
    const firstMs = cluster.nowMs;
    cluster.advance(600_000);
    cluster.pods.forEach((pod, at) =>
      Object.assign(pod, {
        createdMs: firstMs + at * 20_000,
        readyChangedMs: firstMs + readyAtMs(at * 20_000),
      })
    );
    const pods = await readClusterPods((path) => Promise.resolve(cluster.list(path)));
    return estimateReplicaWaitMs(pods, { kind: "reboot", nodes: new Set(NODES), exempt: [] }, 1);
  };
  const quickMs = await estimate((createdMs) => createdMs);
  strictEqual(await estimate(() => 120_000), quickMs);
  strictEqual(await estimate((createdMs) => createdMs + 120_000), quickMs + 3 * 120_000);
});
