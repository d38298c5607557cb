// SPDX-License-Identifier: AGPL-3.0-or-later

// The drain rule, while something else happens to the server or to a workload.

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { TestCluster } from "./testing_cluster.ts";
import type { App } from "./testing_objects.ts";
import { TestRollout } from "./testing_rollout.ts";

function reboot(app: App): TestRollout {
  return new TestRollout(new TestCluster(["a", "b"], 8, [app], () => 0), "reboot");
}

for (const event of ["pause", "server restart"]) {
  Deno.test(`an only replica comes back after a ${event} at the start of its comparison`, async () => {
    const app: App = { name: "store", nodes: ["b"], harm: "newPods" };
    const rollout = reboot(app);
    await rollout.run(5, () => rollout.stop !== undefined);
    rollout.isPaused = true;
    if (event === "pause") await rollout.run(3);
    else rollout.cluster.advance(180_000);
    rollout.isPaused = false;
    await rollout.run(2);
    strictEqual(rollout.cluster.countServing(app), 1);
    strictEqual(rollout.stop?.reasonCode, "ChangeBreaksWorkload");
  });
}

Deno.test("a ConfigMap that returns during a comparison does not blame the change", async () => {
  const app: App = { name: "web", nodes: ["b", "b"], fault: "missingConfigMap" };
  const rollout = reboot(app);
  await rollout.run(5, () => rollout.cluster.evicted.length === 2);
  await rollout.run(0.2);
  app.fault = "none";
  await rollout.run(2);
  ok(!rollout.stops.has("ChangeBreaksWorkload"));
  rollout.patchAttempt++;
  await rollout.run(3);
  ok(rollout.isDone);
});

Deno.test("a replica whose volume attaches slowly is not moved to the broken node for ever", async () => {
  const app: App = {
    name: "store",
    nodes: ["b"],
    kind: "volume",
    harm: "newPods",
    creationMs: 50_000,
  };
  const rollout = reboot(app);
  await rollout.run(15);
  ok(rollout.cluster.evicted.length <= 4, `${rollout.cluster.evicted.length} evictions`);
  strictEqual(rollout.stop?.reasonCode, "ChangeBreaksWorkload");
});

Deno.test("a reboot that follows another waits for the replica that is still starting", async () => {
  const app: App = { name: "db", nodes: ["a", "b"], kind: "localVolume", startMs: 30_000 };
  const first = reboot(app);
  const { cluster } = first;
  first.queue.pop();
  await first.run(3);
  for (const node of cluster.nodes) node.changedMs = undefined;
  const second = new TestRollout(cluster, "reboot");
  second.queue.shift();
  second.onStep = () => ok(cluster.countServing(app) > 0, "db has no replica");
  await second.run(3);
  deepStrictEqual([second.isDone, ...second.stops], [true]);
});

Deno.test("a replica that the patch of another machine has just broken still counts", async () => {
  const app: App = { name: "db", nodes: ["a", "b"], kind: "localVolume", harm: "allPods" };
  const { cluster } = reboot(app);
  const rollout = new TestRollout(cluster, "patch");
  for (const node of rollout.queue.splice(0, 1)) node.changedMs = cluster.nowMs;
  cluster.advance(40_000);
  await rollout.run(3);
  strictEqual(cluster.countServing(app), 1);
});
