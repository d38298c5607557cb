// SPDX-License-Identifier: AGPL-3.0-or-later

// Which last replicas a drain keeps, and what lets them go: a declaration, a label or an acceptance.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { TestCluster } from "./testing_cluster.ts";
import type { App } from "./testing_objects.ts";
import { TestRollout } from "./testing_rollout.ts";

function web(nodes: string, fields: Partial<App> = {}): App {
  return { name: "web", nodes: [...nodes], ...fields };
}

/** The nodes reboot in this order, and the scheduler takes the first that fits. There is no node x. */
function reboot(app: App, nodes = "abc"): TestRollout {
  return new TestRollout(new TestCluster([...nodes], 8, [app], () => 0), "reboot");
}

/** Whether the reboot has ended, the codes of all its stops, and the serving replicas. */
async function outcomeOf(rollout: TestRollout): Promise<string> {
  await rollout.run(10);
  const { cluster, isDone, stops } = rollout;
  const serving = cluster.apps.map((app) => cluster.countServing(app));
  return [isDone ? "done" : "open", ...stops, ...serving].join(" ");
}

Deno.test("no member goes that its StatefulSet would not create again", async () => {
  const outcomeWith = (nodes: string, isOrdered: boolean): Promise<string> =>
    outcomeOf(reboot(web(nodes, { kind: "localVolume", isOrdered })));
  strictEqual(await outcomeWith("xb", true), "open ReplicaNotReady 1");
  strictEqual(await outcomeWith("xbc", true), "open ReplicaNotReady 2");
  for (const [nodes, isOrdered] of [["xbc", false], ["bcx", true], ["abc", true]] as const) {
    match(await outcomeWith(nodes, isOrdered), /^done \d$/, nodes);
  }
});

Deno.test("a replica that fails its probe is no standby, however long ago that began", async () => {
  for (const seconds of [4, 600]) {
    const rollout = reboot(web("bc", { fault: "probe" }));
    Object.assign(rollout.cluster.pods[0] ?? {}, { failsProbe: true });
    rollout.cluster.advance(seconds * 1_000);
    strictEqual(await outcomeOf(rollout), "open ReplicaNotReady 1");
    deepStrictEqual(rollout.stop?.failingPods, ["shop/web-0"]);
    deepStrictEqual(rollout.cluster.evicted, []);
  }
});

Deno.test("a replica that fails just after its peer has recovered has not handed over", async () => {
  const rollout = reboot(web("cd", { fault: "probe" }), "abcd");
  const [first, second] = rollout.cluster.pods;
  ok(first && second);
  second.readyChangedMs = rollout.cluster.nowMs;
  await rollout.run(0.4);
  first.failsProbe = true;
  strictEqual(await outcomeOf(rollout), "open ReplicaNotReady 1");
});

Deno.test("a leader goes only if its standby is declared or recognized", async () => {
  const leader = (standbys: NonNullable<App["standbys"]>) =>
    reboot(web("ab", { kind: "leaderOnly", standbys }));
  strictEqual(await outcomeOf(leader("annotation")), "done 1");
  strictEqual(await outcomeOf(leader("vault")), "done 1");
  const undeclared = leader("nothing");
  strictEqual(await outcomeOf(undeclared), "open ReplicaNotReady 1");
  undeclared.standbys = ["shop/web"];
  match(await outcomeOf(undeclared), /^done/);
});

Deno.test("a sealed or broken standby keeps its leader", async () => {
  for (
    const fields of [{ standbys: "vault", fault: "probe" }, { fault: "missingConfigMap" }] as const
  ) {
    const rollout = reboot(web("ba", { kind: "leaderOnly", ...fields }));
    strictEqual(await outcomeOf(rollout), "open ReplicaNotReady 1");
  }
});

Deno.test("a leader waits until its new standby has had time to start", async () => {
  const app = web("ba", { kind: "leaderOnly", startMs: 40_000 });
  const rollout = reboot(app);
  const [leader] = rollout.cluster.pods;
  ok(leader);
  leader.readyChangedMs = leader.createdMs + 40_000;
  let downMs = 0;
  rollout.onStep = () => void (downMs += rollout.cluster.countServing(app) > 0 ? 0 : 4_000);
  strictEqual(await outcomeOf(rollout), "done 1");
  ok(downMs <= 4_000, `no leader for ${downMs} ms`);
});

Deno.test("a Pending replica keeps the other one, unless the cluster has only one place for them", async () => {
  strictEqual(
    await outcomeOf(reboot(web("bx", { kind: "localVolume" }))),
    "open ReplicaNotReady 1",
  );
  const full = new TestCluster(["a", "b"], 1, [
    web("ax"),
    web("b", { name: "db", kind: "localVolume" }),
  ], () => 0);
  match(await outcomeOf(new TestRollout(full, "reboot")), /^done \d \d$/);
});

Deno.test("the only ready replica of a stuck release stays", async () => {
  const rollout = reboot(web("ca"));
  rollout.onStep = () => {
    for (const pod of rollout.cluster.pods) pod.isNewRelease = pod.ordinal === 1;
  };
  rollout.onStep();
  rollout.cluster.advance(4_000);
  strictEqual(await outcomeOf(rollout), "open ReplicaNotReady 1");
});

Deno.test("an only replica that could not start again stops the reboot before its first node", async () => {
  const app = web("c", { fault: "missingConfigMap", namesConfigMap: true });
  const rollout = reboot(app);
  strictEqual(await outcomeOf(rollout), "open ReplicaNotReady 1");
  match(rollout.stop?.reason ?? "", /because ConfigMap shop\/web does not exist$/);
  strictEqual(rollout.stop?.machine, "a");
  app.fault = "none";
  strictEqual(await outcomeOf(rollout), "done ReplicaNotReady 1");
});

Deno.test("ConfigMaps that cannot be listed are read singly, and one that cannot be read stops", async () => {
  const forbidden = () => Promise.reject(new CodedError("permissionDenied", "forbidden"));
  const cases = [
    ["none", true, /^done /],
    ["missingConfigMap", true, /^open .*does not exist$/],
    ["none", false, /^open .*ConfigMap shop\/web cannot be read: forbidden$/],
  ] as const;
  for (const [fault, isReadable, expected] of cases) {
    const rollout = reboot(web("c", { fault, namesConfigMap: true }));
    const { list, find } = rollout.source;
    rollout.source = {
      list: (path) => path.includes("configmaps") ? forbidden() : list(path),
      find: async (path) => {
        if (!path.includes("configmaps")) return await find(path);
        if (!isReadable) return await forbidden();
        return (await list("/api/v1/configmaps"))[0];
      },
    };
    match(`${await outcomeOf(rollout)} ${rollout.stop?.reason}`, expected);
  }
});

Deno.test("an accepted workload goes despite its budget, and is listed until it is back", async () => {
  const app = web("b", { minAvailable: 1 });
  const rollout = reboot(app);
  strictEqual(await outcomeOf(rollout), "open 1");
  deepStrictEqual(rollout.status?.drains.flatMap(({ heldByBudget }) => heldByBudget), ["shop/web"]);
  app.fault = "probe";
  rollout.accepted = ["shop/web"];
  strictEqual(await outcomeOf(rollout), "done 0");
  deepStrictEqual(rollout.status?.downWorkloads.map(({ name }) => name), ["Deployment shop/web"]);
  app.fault = "none";
  await rollout.run(1, () => false);
  deepStrictEqual(rollout.status?.downWorkloads, []);
});

Deno.test("a plain reboot is not blamed for a pod that starts on another node", async () => {
  const rollout = reboot(web("b", { harm: "newPods" }));
  rollout.isPlainReboot = true;
  match(await outcomeOf(rollout), /^open .*ReplicaNotReady 1$/);
  ok(!rollout.stops.has("ChangeBreaksWorkload"));
});

Deno.test("in a full cluster, moved pods leave the room of a replica that is not scheduled yet", async () => {
  const app = web("bab", { gatedMs: 90_000 });
  const others = [["b", "emptyDir"], ["b", "emptyDir"], ["a", "job"], [
    "a",
    "localVolume",
  ]] as const;
  const apps = [...others.map(([node, kind], at) => web(node, { name: `other${at}`, kind })), app];
  const rollout = new TestRollout(new TestCluster(["a", "b"], 4, apps, () => 0), "reboot");
  rollout.onStep = () => ok(rollout.cluster.countServing(app) > 0, "web has no replica");
  await rollout.run(20);
  deepStrictEqual([rollout.isDone, ...rollout.stops], [true]);
});

Deno.test("a replica that lands beside the kept ones after a stop does not release them", async () => {
  const app = web("bab");
  const apps = [
    app,
    web("bb", { name: "db", kind: "localVolume" }),
    web("aaa", { name: "other", kind: "localVolume" }),
  ];
  const cluster = new TestCluster(["a", "b"], 4, apps, () => 0);
  const rollout = new TestRollout(cluster, "reboot");
  await rollout.run(5, () => cluster.nodes[0]?.isDown === true);
  // Another workload takes the room on a, and leaves some on b.
  Object.assign(apps[2] ?? {}, { nodes: [..."aaaa"] });
  rollout.onStep = () => {
    cluster.pods.sort((left, right) => Number(left.app === app) - Number(right.app === app));
    if (rollout.stop) Object.assign(apps[1] ?? {}, { nodes: ["b"] });
    ok(cluster.countServing(app) > 0, "web has no replica");
  };
  await rollout.run(20);
  deepStrictEqual(cluster.pods.filter((pod) => pod.app === app).map(({ node }) => node?.name), [
    ..."bbb",
  ]);
  match(rollout.stop?.reason ?? "", /no other node has room/);
});
