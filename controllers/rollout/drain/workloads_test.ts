// SPDX-License-Identifier: AGPL-3.0-or-later

// The drain rule, with what the controllers and the pods of workloads state.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { finish } from "../../../lib/base/steps.ts";
import { takeBaselineInSteps } from "./baseline.ts";
import { recordDrainedWorkloads } from "./forecast.ts";
import { readClusterPods } from "./replicas.ts";
import { TestCluster } from "./testing_cluster.ts";
import type { App } from "./testing_objects.ts";
import { type TestOperation, TestRollout } from "./testing_rollout.ts";

function web(nodes: string, fields: Partial<App> = {}): App {
  return { name: "web", nodes: [...nodes], ...fields };
}

/** The nodes a, b and c change in this order, and the scheduler takes the first that fits. */
function start(operation: TestOperation, app: App): TestRollout {
  return new TestRollout(new TestCluster([..."abc"], 8, [app], () => 0), operation);
}

/** Whether the rollout has ended, the codes of all its stops, and the serving replicas. */
async function outcomeOf(rollout: TestRollout, minutes = 10): Promise<string> {
  await rollout.run(minutes);
  const { cluster, isDone, stops } = rollout;
  const serving = cluster.apps.map((app) => cluster.countServing(app));
  return [isDone ? "done" : "open", ...stops, ...serving].join(" ");
}

/** The first replica has been evicted some time before the rollout. */
function startDegraded(operation: TestOperation, app: App): TestRollout {
  const rollout = start(operation, app);
  rollout.cluster.evict("web-0");
  rollout.cluster.advance(120_000);
  return rollout;
}

Deno.test("a missing pod is no scale-down, whatever its controller", async () => {
  for (const owner of [undefined, "replicaSet", "scalable", "operator"] as const) {
    const rollout = start("reboot", web("ab", { owner, fault: "quota" }));
    strictEqual(await outcomeOf(rollout), "open ReplicaNotReady 1", `${owner}`);
    strictEqual(rollout.stop?.machine, "a", `${owner}`);
  }
});

Deno.test("a scale-down or a deletion that the controller states holds nothing", async () => {
  for (const owner of ["replicaSet", "scalable", "operator"] as const) {
    const app = web("ab", { owner, fault: "quota" });
    const rollout = start("reboot", app);
    await rollout.run(5, () => rollout.cluster.evicted.length > 0);
    if (owner === "operator") Object.assign(rollout.cluster, { apps: [], pods: [] });
    else app.nodes = ["b"];
    match(await outcomeOf(rollout), /^done( 0)?$/, owner);
  }
});

Deno.test("a slow pull stops nothing, with or without an init container", async () => {
  for (const hasInitContainer of [false, true]) {
    const rollout = start("patch", web("ab", { hasInitContainer, creationMs: 200_000 }));
    strictEqual(await outcomeOf(rollout, 20), "done 2");
  }
});

Deno.test("only a pod in which nothing works yet counts as pulling", async () => {
  const cluster = new TestCluster(["a"], 8, [web("a")], () => 0);
  const reasonOf = async (state: Tree, restartPolicy?: string): Promise<string | undefined> => {
    const pod = {
      ...cluster.list("pods")[0],
      spec: { initContainers: [{ name: "init", restartPolicy }] },
      status: {
        initContainerStatuses: [{ name: "init", state, started: "running" in state }],
        containerStatuses: [{ state: { waiting: { reason: "PodInitializing" } } }],
      },
    };
    const { replicas } = await readClusterPods((path) =>
      Promise.resolve(path.endsWith("/pods") ? [pod] : [])
    );
    return replicas.get("Deployment shop/web")?.[0]?.reason;
  };
  strictEqual(await reasonOf({ terminated: { reason: "Completed" } }), "ContainerCreating");
  strictEqual(await reasonOf({ running: {} }, "Always"), "ContainerCreating");
  strictEqual(await reasonOf({ running: {} }), "PodInitializing");
  strictEqual(await reasonOf({ terminated: { reason: "Error" } }), "Error");
});

Deno.test("a pod has its whole grace period, and its node stays cordoned", async () => {
  const rollout = start("reboot", web("ab", { kind: "volume", terminationMs: 900_000 }));
  rollout.queue.splice(1);
  await rollout.run(14);
  ok(rollout.cluster.nodes[0]?.isCordoned);
  strictEqual(await outcomeOf(rollout), "done 2");
  strictEqual(rollout.cluster.evicted.length, 1);
});

Deno.test("a node waits for a replacement's scheduling gate and minReadySeconds", async () => {
  for (const fields of [{ gatedMs: 200_000 }, { minReadySeconds: 200 }]) {
    const rollout = start("reboot", web("abc", fields));
    await rollout.run(3);
    deepStrictEqual(rollout.cluster.nodes.filter(({ changedMs }) => changedMs), []);
    strictEqual(await outcomeOf(rollout, 20), "done 3");
  }
});

Deno.test("a pod that was Pending during the change of its node has not broken in it", async () => {
  const rollout = start("patch", web("ab", { gatedMs: 90_000, fault: "missingConfigMap" }));
  // A kubelet sets the time of the Ready condition when it gets the pod.
  rollout.onStep = () => {
    for (const pod of rollout.cluster.pods) if (!pod.isReady) pod.readyChangedMs = pod.startedMs;
  };
  strictEqual(await outcomeOf(rollout), "open ReplicaNotReady 1");
});

Deno.test("a generic ephemeral volume on local storage pins nothing", async () => {
  const cluster = new TestCluster(["a", "b"], 8, [web("a", { kind: "localVolume" })], () => 0);
  const pinOf = async (volume: Tree): Promise<number | undefined> => {
    const [own] = cluster.list("pods");
    const metadata = { ...own?.metadata as Tree, name: "web" };
    const pod = { ...own, metadata, spec: { nodeName: "a", volumes: [{ name: "0", ...volume }] } };
    const pods = await readClusterPods((path) =>
      Promise.resolve(path.endsWith("/pods") ? [pod] : cluster.list(path))
    );
    return finish(takeBaselineInSteps(pods, pods.replicas.keys()))[0]?.pin;
  };
  ok(await pinOf({ persistentVolumeClaim: { claimName: "web-0" } }));
  strictEqual(await pinOf({ ephemeral: {} }), 0);
});

Deno.test("a replica whose start time is unknown does not hide that of another", async () => {
  const cluster = new TestCluster(["a", "b"], 8, [web("ab")], () => 0);
  for (const pod of cluster.pods.slice(1)) pod.readyChangedMs = pod.createdMs + 95_000;
  const pods = await readClusterPods((path) => Promise.resolve(cluster.list(path)));
  strictEqual(finish(takeBaselineInSteps(pods, pods.replicas.keys()))[0]?.startMs, 95_000);
});

Deno.test("a workload with one replica left stops a reboot before the first node", async () => {
  for (const fault of ["missingConfigMap", "quota"] as const) {
    const app = web("bc", { kind: "localVolume", fault });
    const rollout = startDegraded("reboot", app);
    strictEqual(await outcomeOf(rollout), "open ReplicaNotReady 1");
    match(rollout.stop?.reason ?? "", /shop\/web.*, and c has the last ready replica$/);
    ok(rollout.cluster.nodes.every(({ changedMs, isCordoned }) => !changedMs && !isCordoned));
    app.fault = "none";
    match(await outcomeOf(rollout), /^done/);
  }
});

Deno.test("a pod that was missing before the rollout counts if its controller wants it", async () => {
  for (const owner of ["replicaSet", "scalable"] as const) {
    const rollout = startDegraded("reboot", web("bc", { owner, fault: "quota" }));
    strictEqual(await outcomeOf(rollout), "open ReplicaNotReady 1", owner);
    strictEqual(rollout.stop?.machine, "a", owner);
    strictEqual(await outcomeOf(start("reboot", web("b", { owner }))), "done 1", owner);
  }
});

Deno.test("an only replica stays for as long as its scale cannot be read", async () => {
  const outcomes = [
    [web("bc", { owner: "scalable", fault: "quota" }), "open ReplicaNotReady 1"],
    [web("c", { owner: "scalable" }), "done ReplicaNotReady 1"],
    [web("c", { owner: "operator" }), "done ReplicaNotReady 1"],
  ] as const;
  for (const [app, outcome] of outcomes) {
    const rollout = app.fault ? startDegraded("reboot", app) : start("reboot", app);
    const { source } = rollout;
    rollout.source = { ...source, find: () => Promise.reject(new CodedError("internal", "busy")) };
    strictEqual(await outcomeOf(rollout, 0.5), "open 1");
    strictEqual(await outcomeOf(rollout, 2), "open ReplicaNotReady 1");
    match(rollout.stop?.reason ?? "", /shop\/web.*busy/);
    ok(rollout.cluster.nodes.every(({ changedMs }) => !changedMs));
    rollout.source = source;
    strictEqual(await outcomeOf(rollout), outcome);
  }
});

Deno.test("the node of a failing replica reboots, and that of the last one does not", async () => {
  const rollout = startDegraded(
    "reboot",
    web("ab", { kind: "localVolume", fault: "missingConfigMap" }),
  );
  strictEqual(await outcomeOf(rollout), "open ReplicaNotReady 1");
  deepStrictEqual(rollout.cluster.nodes.map(({ changedMs }) => !!changedMs), [true, false, false]);
});

Deno.test("a workload with one replica left holds no patch, and no reboot once exempt", async () => {
  const app = web("bc", { fault: "quota" });
  strictEqual(await outcomeOf(startDegraded("patch", app)), "done 1");
  const rollout = startDegraded("reboot", app);
  rollout.exempt = ["shop/web"];
  strictEqual(await outcomeOf(rollout), "done 0");
});

Deno.test("a change of the network keeps the last replica from a failure that shows late", async () => {
  const outcomes = [[true, "none", "done 2"], [
    true,
    "allPods",
    "open ReplicaNotReady ChangeBreaksWorkload 1",
  ], [
    false,
    "allPods",
    "done 0",
  ]] as const;
  for (const [changesNetwork, harm, outcome] of outcomes) {
    const app = web("ab", { kind: "volume" });
    const rollout = start("patch", app);
    rollout.changesNetwork = changesNetwork;
    await rollout.run(1.5, () => false);
    app.harm = harm;
    await rollout.run(0.1, () => false);
    strictEqual(await outcomeOf(rollout), outcome);
  }
});

Deno.test("a plain reboot evicts a failed replacement only if it is the only replica", async () => {
  for (const [nodes, evictions] of [["bc", 1], ["b", 2]] as const) {
    const rollout = start("reboot", web(nodes, { harm: "newPods" }));
    rollout.isPlainReboot = true;
    match(await outcomeOf(rollout), /^open .* 1$/);
    strictEqual(rollout.cluster.evicted.length, evictions);
  }
});

Deno.test("a plan records only the workloads of its nodes, and can pause after each", async () => {
  const apps = ["ab", "ab", "bc"].map((nodes, at) => web(nodes, { name: `web${at}` }));
  const test = new TestCluster([..."abc"], 8, apps, () => 0);
  const cluster = await readClusterPods((path) => Promise.resolve(test.list(path)));
  const steps = () => recordDrainedWorkloads({ cluster, nodes: new Set("a"), exempt: [] });
  deepStrictEqual(finish(steps()).map(({ name }) => name.slice(-4)), ["web0", "web1"]);
  // Two nodes and two workloads.
  strictEqual([...steps()].length, 4);
});
