// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { TestCluster } from "../../../controllers/rollout/drain/testing_cluster.ts";
import type { App } from "../../../controllers/rollout/drain/testing_objects.ts";
import { TestRollout } from "../../../controllers/rollout/drain/testing_rollout.ts";
import { describeDrains, type DrainText, type PlannedDrains } from "./drain_text.ts";

const APPS: App[] = [
  { name: "web", nodes: ["a", "b"] },
  { name: "spool", nodes: ["a", "b"], kind: "emptyDir" },
  { name: "db", nodes: ["a", "b"], kind: "localVolume" },
  { name: "pair", nodes: ["a", "a"], kind: "sharedNode" },
  { name: "store", nodes: ["b"], kind: "volume" },
];
const PINNED = "StatefulSet shop/db (local volume), Deployment shop/pair (pods share a node)";
const KEEPS =
  "Keeps a ready replica of each workload that has several, and stops if a replacement fails.";

/** The plan of a reboot of the nodes a and b. */
async function plan(
  apps: App[],
  drains: Partial<PlannedDrains> = {},
  cpus = 16,
): Promise<DrainText> {
  const rollout = new TestRollout(new TestCluster(["a", "b"], cpus, apps, () => 0), "reboot");
  const facts = await rollout.readForecastFacts();
  return describeDrains({ ...facts, id: "prod", waitsForReplicas: true, ...drains });
}

Deno.test("the plan of a healthy cluster names what cannot move or goes down, and needs no decision", async () => {
  deepStrictEqual(await plan(APPS, { exempt: ["shop/wbe"] }), {
    facts: [
      KEEPS,
      `These cannot move, and are evicted last: ${PINNED}.`,
      "These are down while their node is: Deployment shop/pair.",
      "These have one replica, and are down while it moves: StatefulSet shop/store.",
      "These are exempt, and may lose all replicas: shop/wbe (not found).",
    ],
    warnings: [],
    atStake: [],
  });
  deepStrictEqual((await plan(APPS.slice(0, 1), { nodes: new Set("b") }, 1)).facts.slice(1), [
    "These cannot move, and are evicted last: Deployment shop/web (no room elsewhere).",
    "A drain stops if other pods have taken the only room for a last replica.",
  ]);
});

const NEGLECTED: App[] = [
  { name: "queue", nodes: ["x", "b"], kind: "localVolume", isOrdered: true },
  { name: "old", nodes: ["b"], fault: "missingConfigMap", namesConfigMap: true },
  { name: "wiki", nodes: ["b"], minAvailable: 1 },
  { name: "cron", nodes: ["b", "a"], kind: "leaderOnly", standbys: "nothing" },
  { name: "vault", nodes: ["b", "a"], kind: "leaderOnly", standbys: "vault" },
];

Deno.test("the plan lists each workload that would stop a drain, with the commands that decide", async () => {
  const { facts, warnings, atStake } = await plan(NEGLECTED, { standbys: ["a/b"] });
  deepStrictEqual(atStake, ["shop/queue", "shop/old", "shop/cron", "shop/wiki"]);
  deepStrictEqual(warnings, [
    "These stop the drains until you repair them or accept their downtime: " +
    "StatefulSet shop/queue (queue-1 would not be created again while an earlier member is not ready), " +
    "Deployment shop/old (cannot start again without the missing ConfigMap shop/old), " +
    "Deployment shop/cron (only one ready replica), Deployment shop/wiki (PodDisruptionBudget wiki).",
    `To accept it for this rollout only, run "batuta ctl rollout resume prod --accept-downtime ${atStake}" ` +
    "after the start. The commands that reboot, drain, upgrade and patch have the same option.",
    "If the unready replicas of shop/cron are standbys, declare that once: " +
    '"batuta ctl cluster set prod --standby-workloads a/b,shop/cron".',
  ]);
  deepStrictEqual(
    facts.at(-1),
    "These are down until a standby has taken over: Deployment shop/vault.",
  );
});

Deno.test("the plan asks for no workload that is elsewhere, exempt, declared or accepted", async () => {
  deepStrictEqual((await plan(NEGLECTED, { nodes: new Set("a") })).atStake, []);
  const decided = {
    exempt: ["shop/queue"],
    standbys: ["shop/cron"],
    accepted: ["shop/old", "shop/wiki"],
  };
  const { warnings, atStake } = await plan(NEGLECTED, decided);
  deepStrictEqual([warnings, atStake], [[], []]);
});

Deno.test("the plan of a patch drains the canary beside the pods that stay", async () => {
  deepStrictEqual((await plan(APPS, { kind: "canary", waitsForReplicas: false })).facts, [
    "Drains the stateless replicas from the canary before the change, without a cordon.",
    `These stay on their nodes during the change: Deployment shop/spool (local data), ${PINNED}, StatefulSet shop/store (one ready replica).`,
  ]);
});
