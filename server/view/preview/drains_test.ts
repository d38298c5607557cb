// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { type ClusterPods, readClusterPods } from "../../../controllers/rollout/drain/replicas.ts";
import { TestCluster } from "../../../controllers/rollout/drain/testing_cluster.ts";
import type { App } from "../../../controllers/rollout/drain/testing_objects.ts";
import { describeDrains, describeNode } from "./drains.ts";

const APPS: App[] = [
  { name: "web", nodes: ["a", "b"] },
  { name: "spool", nodes: ["a", "b"], kind: "emptyDir" },
  { name: "db", nodes: ["a", "b"], kind: "localVolume" },
  { name: "pair", nodes: ["a", "a"], kind: "sharedNode" },
  { name: "store", nodes: ["b"], kind: "volume" },
];
const DRAINS = { nodes: new Set("ab"), waitsForReplicas: true, exempt: [] };
const PINNED = "StatefulSet shop/db (local volume), Deployment shop/pair (pods share a node)";

function read(apps: App[], cpus = 16): Promise<ClusterPods> {
  const cluster = new TestCluster(["a", "b"], cpus, apps, () => 0);
  return readClusterPods((path) => Promise.resolve(cluster.list(path)));
}

Deno.test("the plan of a reboot names the workloads that cannot move, and those that go down", async () => {
  deepStrictEqual(
    describeDrains(await read(APPS), { ...DRAINS, kind: "reboot", exempt: ["shop/wbe"] }, 0),
    [
      "Keeps a ready replica of each workload that has several, and stops if a replacement fails.",
      `These cannot move, and are evicted last: ${PINNED}.`,
      "These are down while their node is: Deployment shop/pair.",
      "These are exempt, and may lose all replicas: shop/wbe (not found).",
    ],
  );
  deepStrictEqual(describeNode(await read(APPS), "b", [], 0), [
    "these cannot move, and are evicted last: StatefulSet shop/db (local volume)",
  ]);
  deepStrictEqual(describeNode(await read(APPS.slice(0, 1), 1), "b", [], 0), [
    "these cannot move, and are evicted last: Deployment shop/web (no room elsewhere)",
  ]);
});

Deno.test("the plan of a reboot names a workload with one replica left, but no standby", async () => {
  const db: App = { name: "db", nodes: ["a", "b"], kind: "localVolume", fault: "missingConfigMap" };
  const vault: App = { name: "vault", nodes: ["a", "b"], kind: "leaderOnly" };
  const cluster = new TestCluster(["a", "b"], 8, [db, vault], () => 0);
  cluster.evict("db-0");
  cluster.advance(60_000);
  const pods = await readClusterPods((path) => Promise.resolve(cluster.list(path)));
  deepStrictEqual(describeDrains(pods, { ...DRAINS, kind: "reboot" }, cluster.nowMs).slice(1), [
    "These have only one ready replica, and stop the drains until they have another or are exempt: StatefulSet shop/db.",
    "These cannot move, and are evicted last: StatefulSet shop/db (local volume).",
  ]);
  const named = (node: string, ...exempt: string[]): string[] =>
    describeNode(pods, node, exempt, cluster.nowMs).filter((text) => text.includes("only one"));
  deepStrictEqual([named("a"), named("b", "shop/db"), named("b")], [[], [], [
    "these have only one ready replica, and stop the drains until they have another or are exempt: StatefulSet shop/db",
  ]]);
});

Deno.test("the plan of a patch drains the canary beside the pods that stay", async () => {
  deepStrictEqual(
    describeDrains(await read(APPS), { ...DRAINS, kind: "canary", waitsForReplicas: false }, 0),
    [
      "Drains the stateless replicas from the canary before the change, without a cordon.",
      `These stay on their nodes during the change: Deployment shop/spool (local data), ${PINNED}, StatefulSet shop/store (one ready replica).`,
    ],
  );
});
