// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { TestCluster } from "./testing_cluster.ts";
import type { App } from "./testing_objects.ts";
import { type TestOperation, TestRollout } from "./testing_rollout.ts";

/** Each letter is a node. They change in this order, and the scheduler takes the first that fits. */
function start(operation: TestOperation, nodes: string, ...apps: App[]): TestRollout {
  return new TestRollout(new TestCluster([...nodes], 8, apps, () => 0), operation);
}

function web(nodes: string, fields: Partial<App> = {}): App {
  return { name: "web", nodes: [...nodes], ...fields };
}

/** The changed nodes, the code of the stop, and the serving replicas of each workload. */
async function outcomeOf(rollout: TestRollout, minutes = 6): Promise<string> {
  await rollout.run(minutes);
  const { cluster } = rollout;
  const changed =
    cluster.nodes.filter(({ changedMs }) => changedMs).map(({ name }) => name).join("") || "-";
  return `${changed} ${rollout.stop?.reasonCode ?? "-"} ${
    cluster.apps.map((app) => cluster.countServing(app))
  }`;
}

Deno.test("a change that breaks new pods stops after one node, and the replica comes back", async () => {
  const cases = [["patch", "ab"], ["patch", "aa"], ["kubernetes", "bb"], ["reboot", "ab"], [
    "reboot",
    "b",
  ]] as const;
  for (const [operation, nodes] of cases) {
    const rollout = start(operation, "abc", web(nodes, { harm: "newPods" }));
    strictEqual(await outcomeOf(rollout), `a ChangeBreaksWorkload ${nodes.length}`);
    deepStrictEqual(rollout.status?.avoidedNodes, ["a"]);
    match(
      rollout.stop?.reason ?? "",
      /pod shop\/web-\d of Deployment shop\/web is not ready on the changed node a .* new replica has started/,
    );
  }
});

Deno.test("a workload that has left the canary is tested there before the next node changes", async () => {
  strictEqual(
    await outcomeOf(start("patch", "abc", web("ac", { harm: "allPods" }))),
    "a ChangeBreaksWorkload 2",
  );
});

Deno.test("a running replica that breaks is compared with its twin, and is not evicted", async () => {
  const rollout = start("kubernetes", "ab", web("ab", { kind: "volume", harm: "allPods" }));
  strictEqual(await outcomeOf(rollout), "a ChangeBreaksWorkload 1");
  deepStrictEqual(rollout.cluster.evicted, []);
});

Deno.test("a stop names the pod's error, and leaves the pods that cannot move running", async () => {
  const others = (["localVolume", "sharedNode", "job"] as const).map((kind) =>
    web("bb", { name: kind, kind })
  );
  const rollout = start("reboot", "abc", web("bc", { fault: "missingConfigMap" }), ...others);
  strictEqual(await outcomeOf(rollout), "a ReplicaNotReady 1,2,2,2");
  match(
    rollout.stop?.reason ?? "",
    /shop\/web-\d.*CreateContainerConfigError: configmap "settings" not found/,
  );
  ok(rollout.cluster.evicted.every(({ app }) => app.name === "web"));
  rollout.exempt = ["shop/web"];
  match(await outcomeOf(rollout), /^abc -/);
});

Deno.test("a workload that is only ready between two crashes holds no rollout", async () => {
  for (const operation of ["patch", "reboot"] as const) {
    for (const nodes of ["a", "b", "aa", "ab"]) {
      for (const startMs of [4_000, 12_000, 16_000]) {
        const rollout = start(operation, "abc", web(nodes, { fault: "crashLoop" }));
        for (const ms of [4_000, startMs]) rollout.cluster.advance(ms);
        match(await outcomeOf(rollout), /^abc -/, `${operation} of ${nodes} after ${startMs} ms`);
      }
    }
  }
});

Deno.test("a crash loop that began on a changed node before the first drain stops the rollout", async () => {
  for (const isReady of [false, true]) {
    const rollout = start("patch", "ab", web("ab", { harm: "crashLoop" }));
    const { cluster, queue } = rollout;
    Object.assign(queue.shift() ?? {}, { changedMs: cluster.nowMs });
    for (let step = 0; step < 15 || cluster.pods[0]?.isReady !== isReady; step++) {
      cluster.advance(4_000);
    }
    match(await outcomeOf(rollout), /^a [A-Z]/, `the pod's readiness is ${isReady}`);
  }
});

Deno.test("a workload that has recovered from a crash loop is protected", async () => {
  const rollout = start("reboot", "abc", web("ab", { fault: "pastCrash", harm: "newPods" }));
  strictEqual(await outcomeOf(rollout), "a ChangeBreaksWorkload 2");
});

Deno.test("a workload whose room the change takes does not count as unable to move", async () => {
  for (const nodes of ["a", "ab"]) {
    const rollout = start("reboot", "abc", web(nodes, { harm: "label" }));
    strictEqual(await outcomeOf(rollout), `ab ReplicaNotReady ${nodes.length}`);
    match(rollout.stop?.reason ?? "", /no other node has room .* before the change/);
  }
});

Deno.test("a starter that is slower than the time limit is not blamed on the change", async () => {
  for (const startMs of [70_000, 200_000]) {
    const rollout = start("reboot", "ab", web("bb", { startMs }));
    strictEqual(await outcomeOf(rollout, 20), "ab - 2");
    ok(!rollout.stops.has("ChangeBreaksWorkload"));
  }
});

Deno.test("an outage during a drain is not blamed on the change, whenever it ends", async () => {
  for (const seconds of [60, 68, 76, 84, 92, 200]) {
    const app = web("bb");
    const rollout = start("reboot", "ab", app);
    await rollout.run(5, () => rollout.cluster.evicted.length > 0);
    app.fault = "outage";
    await rollout.run(seconds / 60);
    app.fault = "none";
    strictEqual(await outcomeOf(rollout), "ab - 2");
  }
});

Deno.test("a retry ends the stop, and a second patch does not", async () => {
  const app = web("ab", { harm: "allPods" });
  const retried = start("patch", "ab", app);
  await retried.run(4);
  app.harm = "none";
  strictEqual(await outcomeOf(retried, 1), "a ChangeBreaksWorkload 2");
  retried.patchAttempt++;
  strictEqual(await outcomeOf(retried), "ab - 2");

  const joined = start("patch", "ab", web("ab", { kind: "localVolume", harm: "allPods" }));
  await joined.run(3);
  joined.keys = ["change", "second"];
  match(await outcomeOf(joined, 1), /^a \w+ 1$/);
});

Deno.test("a workload that was broken before, or is scaled down, holds nothing", async () => {
  strictEqual(await outcomeOf(start("reboot", "ab", web("ab", { fault: "outage" }))), "ab - 0");
  const app = web("bb");
  const rollout = start("reboot", "ab", app);
  await rollout.run(5, () => rollout.cluster.evicted.length > 0);
  app.nodes = ["b"];
  strictEqual(await outcomeOf(rollout), "ab - 1");
});

Deno.test("pods that stay on a canary do not keep the others from moving", async () => {
  const staying = (["localVolume", "emptyDir", "leaderOnly", "job"] as const).map((kind) =>
    web("ab", { name: kind, kind })
  );
  const rollout = start(
    "patch",
    "ab",
    web("ab"),
    web("aa", { name: "strict", minAvailable: 2 }),
    ...staying,
  );
  strictEqual(await outcomeOf(rollout), "ab - 2,2,2,2,1,2");
  deepStrictEqual(rollout.cluster.evicted.map(({ app }) => app.name), ["web", "web"]);
});

Deno.test("no drain waits for a standby that was ready during a change of the leader", async () => {
  const app = web("cd", { kind: "leaderOnly" });
  const rollout = start("reboot", "abcd", app);
  const endMs = rollout.cluster.nowMs + 32_000;
  rollout.onStep = () =>
    void (app.isHandingOver = rollout.status?.rollouts.length === 1 &&
      rollout.cluster.nowMs < endMs);
  strictEqual(await outcomeOf(rollout), "abcd - 1");
});

Deno.test("a change of the leader at the start of a rollout does not stop it", async () => {
  const app = web("cd", { kind: "leaderOnly" });
  const rollout = start("patch", "abcd", app);
  app.isHandingOver = true;
  rollout.cluster.advance(4_000);
  rollout.onStep = () => void (app.isHandingOver = false);
  strictEqual(await outcomeOf(rollout), "abcd - 1");
});

Deno.test("a standby that was ready at the eviction of its leader stops no rollout", async () => {
  const outcomes = [["none", "abcd - 1"], ["missingConfigMap", "ab ReplicaNotReady 1"]] as const;
  for (const [fault, outcome] of outcomes) {
    const app = web("cd", { kind: "leaderOnly" });
    const rollout = start("reboot", "abcd", app);
    const { nodes, evicted } = rollout.cluster;
    rollout.onStep = () => {
      app.isHandingOver = nodes[2]?.isCordoned === true && evicted.length === 0;
      if (app.isHandingOver) app.fault = fault;
    };
    strictEqual(await outcomeOf(rollout), outcome);
  }
});

Deno.test("two nodes that have one replica each do not go at once", async () => {
  for (const operation of ["kubernetes", "reboot"] as const) {
    const app = web("bc", { kind: "localVolume", harm: "allPods" });
    const rollout = start(operation, "abc", app);
    rollout.parallelism = 2;
    match(await outcomeOf(rollout), /^ab \w+ 1$/);
  }
});

Deno.test("a node that waits behind a blocked drain calls no ready pod unready", async () => {
  const rollout = start("removal", "abcd", web("bc", { minAvailable: 2 }));
  rollout.queue.pop();
  rollout.parallelism = 2;
  await rollout.run(6);
  strictEqual(
    rollout.status?.drains.find(({ machine }) => machine === "c")?.reason,
    "waiting for replicas: pod shop/web-0 of Deployment shop/web is due for eviction from node b, which goes first",
  );
});

Deno.test("a replica on a node that is down is not blamed on its readiness probe", async () => {
  const rollout = start("reboot", "ab", web("ab"));
  Object.assign(rollout.cluster.nodes[1] ?? {}, { isDown: true });
  await rollout.run(0.5);
  match(rollout.status?.drains[0]?.reason ?? "", /not ready on node b \(the node is not ready\)/);
});

Deno.test("two removals do not evict both replicas at once", async () => {
  const app = web("bc");
  const rollout = start("removal", "abcd", app);
  rollout.queue.pop();
  rollout.parallelism = 2;
  rollout.onStep = () => ok(rollout.cluster.countServing(app) > 0);
  await rollout.run(5);
  ok(rollout.isDone);
});

Deno.test("two drains that need each other's room take turns", async () => {
  const filler = web("aaaaaaaa", { name: "filler", kind: "localVolume" });
  const rollout = start("reboot", "abc", filler, web("bb"), web("cc", { name: "api" }));
  rollout.parallelism = 2;
  strictEqual(await outcomeOf(rollout), "abc - 8,2,2");
});

Deno.test("a pod that is only a little faster on an unchanged node blames nothing", async () => {
  const app = web("bb", { startMs: 90_000 });
  const rollout = start("reboot", "ab", app);
  await rollout.run(5, () => rollout.cluster.evicted.length === 2);
  Object.assign(app, { startMs: 40_000 });
  strictEqual(await outcomeOf(rollout), "ab - 2");
});

Deno.test("no pod is evicted before that intent is stored", async () => {
  const rollout = start("reboot", "ab", web("ab"));
  rollout.crashShare = 1;
  await rollout.run(1);
  deepStrictEqual(rollout.cluster.evicted, []);
});

Deno.test("a PodDisruptionBudget that blocks a reboot is named", async () => {
  const rollout = start("reboot", "ab", web("ab", { minAvailable: 2 }));
  strictEqual(await outcomeOf(rollout, 2), "- - 2");
  strictEqual(rollout.status?.drains[0]?.reasonCode, "DrainBlockedByPDB");
});

Deno.test("on an older installation, a canary waits for a replacement only for a while", async () => {
  const rollout = start("patch", "ab", web("aa", { fault: "missingConfigMap" }));
  rollout.waitsForReplicas = false;
  rollout.queue.pop();
  strictEqual(await outcomeOf(rollout), "a - 1");
});

Deno.test("an API that was down before a patch does not hold it, and one that fails later does", async () => {
  for (const [seconds, expected] of [[0, "ab - 2"], [8, "a - 2"]] as const) {
    const rollout = start("kubernetes", "ab", web("ab"));
    await rollout.run(seconds / 60);
    rollout.hasApi = false;
    strictEqual(await outcomeOf(rollout, 2), expected);
  }
});
