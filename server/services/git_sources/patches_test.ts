// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { listResources, peekResource, replaceResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { NEW, OLD } from "../staged_upgrades/testing_fleet.ts";
import { startSourceFleet, templateOf } from "./testing_fleet.ts";

/** Templates with one patch, which has this number; without a number, with none. */
function commit(pods?: number, { clusters = "abc", talos = OLD, more = "" } = {}) {
  const patch = pods &&
    `patches: [{idOverride: ID, inline: {machine: {kubelet: {extraConfig: {maxPods: ${pods}}}}}}]`;
  return Object.fromEntries([...clusters].map((id) => [
    `${id}.yaml`,
    templateOf(id, talos, `${more}\n${(patch || "").replace("ID", `pods-${id}`)}`),
  ]));
}

async function start(strategy = "staged-all") {
  const fleet = await startSourceFleet({ upgrades: { strategy, soak: "0s" } });
  const patchOf = (id: string) =>
    listResources(fleet.state, ConfigPatch, { [LABEL_CLUSTER]: id })[0];
  return {
    ...fleet,
    patchOf,
    pods: () =>
      [..."abc"].map((id) => /\d+/.exec(patchOf(id)?.spec.data ?? "")?.[0] ?? "-").join(" "),
    pass: async (id: string) => {
      await fleet.configureMachine(id);
      return await fleet.settle(1_000);
    },
  };
}

Deno.test('with the strategy "staged", patches still reach all clusters at once', async () => {
  await using fleet = await start("staged");
  strictEqual(await fleet.push(commit(200)), "Synced");
  strictEqual(fleet.pods(), "200 200 200");
});

Deno.test("a commit's patches and their removal go in stages, and the rest and drift at once", async () => {
  await using fleet = await start();
  const files = commit(200, { more: "labels: {tier: gold}" });
  strictEqual(
    await fleet.push(files),
    "GitUpgradeInProgress; running: a applying, b pending, c pending",
  );
  strictEqual(fleet.pods(), "200 - -");
  strictEqual(peekResource(fleet.state, Cluster, "c")?.metadata.labels.tier, "gold");
  await fleet.pass("a");
  strictEqual(
    await fleet.push({ "README.md": "hello" }),
    "GitUpgradeInProgress; running: a applied, b applying, c pending",
  );
  await fleet.pass("b");
  strictEqual(await fleet.pass("c"), "Synced; completed: a applied, b applied, c applied");
  deepStrictEqual(fleet.status().drift, []);

  const patch = fleet.patchOf("c");
  ok(patch);
  await replaceResource(fleet.state, ConfigPatch, patch, {
    spec: { data: patch.spec.data.replace("200", "7") },
  });
  match(await fleet.settle(1_000), /^Synced; completed[^;]*$/);
  deepStrictEqual([fleet.pods(), fleet.status().drift], ["200 200 200", [
    "update ConfigPatch pods-c",
  ]]);

  await fleet.push(commit());
  strictEqual(fleet.pods(), "- 200 200");
  await fleet.pass("a");
  strictEqual(fleet.pods(), "- - 200");
});

Deno.test("a rollback outlasts unrelated commits, and the correction goes to that cluster first", async () => {
  await using fleet = await start();
  await fleet.push(commit(200));
  await fleet.pass("a");
  await fleet.rollBack("b");
  const stopped = "GitUpgradeStopped; failed: a applied, b failed, c pending";
  strictEqual(await fleet.settle(1_000), stopped);
  strictEqual(await fleet.push({ "README.md": "hello" }), stopped);
  strictEqual(fleet.pods(), "200 200 -");
  await fleet.settle(1_000);
  strictEqual(
    await fleet.push(commit(201)),
    "GitUpgradeInProgress; running: b applying, a pending, c pending",
  );
  strictEqual(fleet.pods(), "200 201 -");
});

Deno.test("a newer commit waits for the cluster in progress, and starts at the canary again", async () => {
  await using fleet = await start();
  await fleet.push(commit(200));
  await fleet.pass("a");
  await fleet.push(commit(201));
  strictEqual(fleet.pods(), "200 200 -");
  strictEqual(
    await fleet.pass("b"),
    "GitUpgradeInProgress; running: a applying, b pending, c pending",
  );
  strictEqual(fleet.pods(), "201 200 -");
});

Deno.test("an abort keeps the patch from the other clusters", async () => {
  await using fleet = await start();
  await fleet.push(commit(200));
  const client = await fleet.clientOf("ops@example.com", "Operator");
  await client.abort({ name: fleet.status().stagedUpgrade });
  match(await fleet.push({ "README.md": "hello" }), /^GitUpgradeIncomplete; aborted/);
  strictEqual(fleet.pods(), "200 - -");
});

Deno.test("the patches of a commit go before its versions", async () => {
  await using fleet = await start();
  await fleet.push(commit(200, { talos: NEW }));
  await fleet.pass("a");
  await fleet.pass("b");
  deepStrictEqual(fleet.versions(), [OLD, OLD, OLD]);
  await fleet.pass("c");
  deepStrictEqual([fleet.pods(), ...fleet.versions()], ["200 200 200", NEW, OLD, OLD]);
});
