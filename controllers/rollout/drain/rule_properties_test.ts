// SPDX-License-Identifier: AGPL-3.0-or-later

// Random clusters, operations, parallel nodes, pauses and crashes. The pods judge the drain rule.

import { deepStrictEqual, ok } from "node:assert/strict";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { seeds } from "../../../lib/base/testing_seed.ts";
import { TestCluster } from "./testing_cluster.ts";
import type { App } from "./testing_objects.ts";
import { type TestOperation, TestRollout } from "./testing_rollout.ts";

const FIXED_SEEDS = [
  // A paused reboot lacks the room that an earlier, still uncordoned node has reserved.
  119159772,
  // A node is deferred behind a drain that then stops.
  900001,
  // The only pod on one node is not created again, and the other two share a node.
  900308,
  // A removal begins on the node on which an earlier removal's replacement is starting.
  9633,
  10181,
  // Moved pods fill the only other node, so the rollout must stop.
  21746,
  // A leader has yet to reach its minReadySeconds when its standby has used up its time.
  64,
  // A replacement recovers from a long failure, and has yet to reach its minReadySeconds.
  222,
  // Moved pods take the room of a gated replica, which lands beside the kept ones after the stop.
  271,
];

const KINDS = [
  "stateless",
  "stateless",
  "volume",
  "localVolume",
  "emptyDir",
  "leaderOnly",
  "sharedNode",
  "onePerNode",
  "job",
] as const;

interface Scenario {
  readonly rollout: TestRollout;
  /** The workloads that must always have a serving replica. */
  readonly kept: readonly App[];
  /** The busiest node has no free room. */
  readonly isFull: boolean;
  readonly pick: <T>(items: readonly T[]) => T;
}

function draw(seed: number, operations: readonly TestOperation[]): Scenario {
  const random = seededRandom(seed);
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)] as T;
  // A generator of its own keeps the clusters of the fixed seeds as they are.
  const ofTraits = seededRandom(seed + 1);
  const trait = <T>(items: readonly T[]): T => items[Math.floor(ofTraits() * items.length)] as T;
  const names = [..."abcde"].slice(0, pick([1, 2, 2, 3, 3, 4, 5]));
  const apps = Array.from({ length: pick([1, 3, 5]) }, (_, index): App => {
    const [kind, home] = [pick(KINDS), pick(names)];
    const nodes = Array.from(
      { length: pick([1, 2, 2, 3]) },
      () => kind === "sharedNode" ? home : pick(names),
    );
    return {
      name: `${kind}${index}`,
      kind,
      nodes: kind === "onePerNode" ? [...new Set(nodes)] : nodes,
      startMs: pick([2_000, 2_000, 15_000, 40_000]),
      owner: trait(
        kind === "volume" || kind === "localVolume"
          ? [undefined, "scalable", "operator"] as const
          : [undefined, "replicaSet"] as const,
      ),
      hasInitContainer: trait([false, true]),
      creationMs: trait([0, 0, 0, 90_000]),
      terminationMs: trait([6_000, 6_000, 6_000, 6_000, 30_000, 500_000]),
      gatedMs: trait([0, 0, 0, 90_000]),
      minReadySeconds: trait([0, 0, 0, 90]),
    };
  });
  const placed = apps.flatMap(({ nodes }) => nodes);
  const isFull = random() < 0.3;
  const cpus = isFull
    ? Math.max(...names.map((name) => placed.filter((each) => each === name).length))
    : 32;
  const rollout = new TestRollout(new TestCluster(names, cpus, apps, random), pick(operations));
  rollout.parallelism = pick([1, 1, 2, 5]);
  rollout.crashShare = pick([0, 0.2]);
  const isRemoval = rollout.operation === "removal";
  if (isRemoval) rollout.queue.pop();
  const kept = apps.filter(({ kind, nodes }) => {
    if (nodes.length < 2 || names.length < 2 || kind === "job" || kind === "leaderOnly") {
      return false;
    }
    const isMovable = !isFull &&
      (kind === "stateless" || !rollout.isInPlace && (kind === "volume" || kind === "emptyDir"));
    return isMovable ||
      (new Set(nodes).size > 1 && !isRemoval &&
        (!isFull || rollout.isInPlace || kind === "localVolume"));
  });
  let evictions = 0;
  rollout.onStep = () => {
    const { cluster } = rollout;
    for (const app of kept) ok(cluster.countServing(app) > 0, `${app.name} has no replica`);
    ok(!rollout.isPaused || cluster.evicted.length === evictions, "a pod was evicted in a pause");
    evictions = cluster.evicted.length;
    rollout.isPaused = random() < (rollout.isPaused ? 0.7 : 0.02);
  };
  return { rollout, kept, isFull, pick };
}

/** In a full cluster, moved pods can take the only room for a last replica. The stop is then right. */
function isOutOfRoom({ isFull, rollout }: Scenario): boolean {
  return isFull && /no other node has room|\(Unschedulable\)/.test(rollout.stop?.reason ?? "");
}

function property(
  name: string,
  operations: readonly TestOperation[],
  check: (scenario: Scenario) => Promise<void>,
): void {
  Deno.test(name, async () => {
    for (const seed of [...FIXED_SEEDS, ...seeds(15, 400)]) {
      const scenario = draw(seed, operations);
      await check(scenario).catch((error) => {
        const { operation, parallelism, status, cluster: { apps, cpus, nodes, pods } } =
          scenario.rollout;
        const state = {
          operation,
          parallelism,
          cpus,
          apps,
          nodes,
          pods: pods.map(({ uid, node }) => `${uid}@${node?.name}`),
          waits: status?.drains.map(({ machine, reason }) => `${machine}: ${reason}`),
        };
        throw new Error(`BATUTA_SEED=${seed}: ${error.message}\n${JSON.stringify(state)}`, {
          cause: error,
        });
      });
    }
  });
}

property("a harmless change keeps a replica, stops only for lack of room, and leaves no taint", [
  "patch",
  "kubernetes",
  "reboot",
  "reboot",
  "removal",
], async (scenario) => {
  const { rollout } = scenario;
  await rollout.run(180);
  const { nodes, evicted } = rollout.cluster;
  ok(rollout.isDone || isOutOfRoom(scenario), "the rollout hangs");
  // A pod without room is first tried on another node.
  if (!rollout.isDone) rollout.stops.delete("WaitingForReplicas");
  deepStrictEqual([...rollout.stops], rollout.isDone ? [] : ["ReplicaNotReady"]);
  ok(!nodes.some(({ isTainted }) => isTainted));
  const losesState = evicted.some(({ app }) =>
    app.kind !== "stateless" && app.kind !== "onePerNode"
  );
  ok(!(rollout.isInPlace && losesState), "a pod with state was evicted without a reboot");
});

property("a harmful change stops before the last replica, with every node uncordoned", [
  "patch",
  "kubernetes",
  "reboot",
], async ({ rollout, kept, pick }) => {
  if (kept.length === 0) return;
  pick(kept).harm = rollout.isInPlace ? "allPods" : pick(["allPods", "newPods", "label"] as const);
  await rollout.run(180, () => rollout.stop !== undefined);
  await rollout.run(5);
  const isOpen = () =>
    rollout.cluster.nodes.every(({ isCordoned, isTainted, changedMs }) =>
      !isCordoned && (!isTainted || changedMs)
    );
  await rollout.run(40, () => isOpen() && rollout.stop !== undefined);
  ok(rollout.stop, "the rollout has not stopped");
  ok(isOpen(), "a cordon or a taint is left");
});

property("a pod that starts nowhere never blames the change, and its fix ends the wait", [
  "patch",
  "reboot",
  "removal",
], async (scenario) => {
  const { rollout, pick } = scenario;
  const app = pick(rollout.cluster.apps);
  app.fault = pick(["missingConfigMap", "quota"] as const);
  await rollout.run(180, () => rollout.isDone || rollout.stop !== undefined);
  await rollout.run(5);
  app.fault = "none";
  await rollout.run(180);
  ok(!rollout.stops.has("ChangeBreaksWorkload"), "the change was blamed");
  ok(rollout.isDone || isOutOfRoom(scenario), "the rollout hangs");
});

property("a workload that has one replica left keeps it, and its fix ends the wait", [
  "patch",
  "reboot",
  "reboot",
  "removal",
], async (scenario) => {
  const { rollout, kept, pick, isFull } = scenario;
  if (kept.length === 0 || isFull) return;
  const { cluster } = rollout;
  const app = pick(kept);
  // Without a scale subresource, nothing says that a missing pod is wanted.
  app.fault = pick(
    [
      "missingConfigMap",
      app.owner === "operator" ? "missingConfigMap" : "quota",
    ] as const,
  );
  const [last, ...others] = cluster.pods.filter((pod) => pod.app === app);
  for (const { uid } of others) cluster.evict(uid);
  cluster.advance(600_000);
  // Replicas that share a node and cannot move go down with it.
  if (app.kind === "localVolume" && app.nodes.lastIndexOf(last?.node?.name ?? "") > 0) return;
  await rollout.run(180, () => rollout.isDone || rollout.stop !== undefined);
  await rollout.run(3);
  app.fault = "none";
  await rollout.run(180);
  ok(rollout.isDone, "the rollout hangs");
});
