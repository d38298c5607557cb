// SPDX-License-Identifier: AGPL-3.0-or-later

/** The plan of a work tree, for an Admin and for a caller who may only plan. @module */

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
import { formatPlan } from "../../../cli/ctl/plan/print.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { ANNOTATION_SECRETS, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { machineClass } from "../../gitops/definitions.ts";
import { startWithSpares, VERSIONS } from "../lifecycle/new_clusters.ts";
import { NEXT } from "../rollouts/operations.ts";
import { type Files, planOf, runOn } from "./work_tree.ts";

const CREATE = "source create fleet https://git.example/fleet.git --path clusters --exclude old";
const SHOP = "clusters/shop/template.yaml";
const STAGING = "clusters/staging.yaml";

Deno.test("the plan of a work tree is the plan of its merge", async (t) => {
  await using fixture = await startWithSpares(3);
  const { world } = fixture;
  const [plane, worker, single] = [1, 2, 3].map((at) => fixture.machine(`spare-${at}`).id);
  const templateOf = (name: string, machine = "") =>
    `kind: Cluster\nname: ${name}\ntalos: {version: v${VERSIONS.talos}}\n` +
    `kubernetes: {version: v${VERSIONS.kubernetes}}\npatches: [{file: PATH/shared.yaml}]\n` +
    `---\nkind: ControlPlane\nmachines: [${machine}]\n`;
  const shop = templateOf("shop", plane).replace("PATH", "../..");
  const staging = templateOf("staging", single).replace("PATH", "..");
  const main = {
    [SHOP]: `${shop}---\nkind: Workers\nmachines: [${worker}]\n`,
    [STAGING]: staging,
    "clusters/classes.yaml": machineClass("small"),
    "clusters/old/broken.yaml": "kind: Cluster\n",
    "shared.yaml": "machine: {nodeLabels: {rack: east}}\n",
  };
  const print = async (files: Files): Promise<string> =>
    (await runOn(fixture, "source plan fleet --dir DIR", files)).output;
  world.head = commitOf(main);

  await t.step("the first plan leads with the disks, and has no derived labels", async () => {
    const first = await fixture.ctl(`${CREATE} --dry-run`);
    match(first, /\nEffects:\n {2}\[reboot\] Adds 1 machine to .* overwrites/);
    doesNotMatch(first, /omni.sidero.dev\/(?:cluster|role|machine-set|managed-by)\S*:/);
    ok(first.split("\n").length < 75, first);
    await fixture.ctl(`${CREATE} --wait`);
  });

  await t.step("an unchanged repository has no changes, also for diff", async () => {
    deepStrictEqual(await runOn(fixture, "source plan fleet --dir DIR", main), {
      outcome: "succeeded",
      output: "No changes.\n",
    });
    const diff = await runOn(fixture, "diff -f DIR/clusters --exclude old", main);
    strictEqual(diff.outcome, "succeeded", diff.output);
    const changed = { ...main, "shared.yaml": "machine: {nodeLabels: {rack: west}}\n" };
    const { output } = await runOn(fixture, "diff -f DIR/clusters --exclude old", changed);
    match(output, /source plan fleet[^]*rack: west/);
    doesNotMatch(output, /make it in the repository/);
    match(await print(changed), /These clusters change at the same time: shop, staging/);
  });

  await t.step("a removed worker and a deleted template lead the plan", async () => {
    const { [STAGING]: _, ...rest } = main;
    match(await print(rest), /^Refused:\n {2}clusters\/staging.yaml: .*deletion protection/);
    await fixture.ctl("cluster set staging --deletion-protection off");
    const printed = await print({ ...rest, [SHOP]: shop });
    match(printed, /^Effects:\n {2}\[DATA LOSS\] staging: Deletes the cluster/);
    match(printed, /\[DATA LOSS\] Wipes 1 machine of staging-control-planes/);
    match(printed, /\[DATA LOSS\] .*ipes 1 machine of shop-workers.*spare-2/);
    match(printed, /shop.*: The sync changes nothing of the cluster until an Admin approves/);
  });

  await t.step("an upgrade has its reboots and its order", async () => {
    const upgraded = Object.fromEntries(
      Object.entries(main).map(([path, text]) => [path, text.replace(VERSIONS.talos, NEXT.talos)]),
    );
    const printed = await print(upgraded);
    match(printed, /\[reboot\] .*shop-workers/);
    match(printed, /first to staging; then to shop.* because it is the smallest/);
    match(printed, /shop, staging: etcd has only 1 member/);
    deepStrictEqual((await planOf(fixture, upgraded)).order, ["staging", "shop"]);
    await fixture.ctl(`${CREATE} --replace --canary shop`);
    deepStrictEqual((await planOf(fixture, upgraded)).order, ["shop", "staging"]);
    await fixture.ctl(`${CREATE} --replace --canary shpo`);
    match(await print(upgraded), /^Refused:\n.*canary "shpo"/);
  });

  await t.step("an invalid file and a refused change name their line", async () => {
    const typo = await print({ ...main, [STAGING]: staging.replace("talos", "tallos") });
    match(typo, /^Refused:\n[^]*clusters\/staging.yaml:3: unknown field "tallos"/);
    const unknown = await print({ ...main, [STAGING]: staging.replace(VERSIONS.talos, "1.13.99") });
    match(unknown, /^Refused:\n {2}clusters\/staging.yaml:1: /);
  });

  await t.step("a planner's plan does not depend on the value of a secret", async () => {
    const { syncRequests: { dryRun } } = await fixture.site.user.client.connect();
    ok(dryRun);
    const planWith = async (value: string, inline: string, hidesSecrets: boolean) => {
      const labels = { [LABEL_CLUSTER]: "staging" };
      await putResource(world.state, ConfigSecret, { id: "staging/a", labels, spec: { value } });
      const item = `{name: a, annotations: {${ANNOTATION_SECRETS}: a}, inline: ${inline}}`;
      const commit = commitOf({ ...main, [STAGING]: staging.replace("[{", `[${item}, {`) });
      const [source, { signal }] = [world.get(GitSource, "fleet"), new AbortController()];
      const request = { source, secrets: [], confirmations: [], commit, hidesSecrets, signal };
      const planned = dryRun(request).then(({ plan }) => formatPlan(plan, "text"));
      await fixture.wait(0.2);
      return await planned;
    };
    const parsed = "{machine: {nodeLabels: {a: '$(secret:a)'}}}";
    const plans = (hidesSecrets: boolean) =>
      Array.fromAsync(["valid", "not valid!"], (value) => planWith(value, parsed, hidesSecrets));
    deepStrictEqual((await plans(false)).map((text) => text.startsWith("Refused")), [false, true]);
    const [valid = "", invalid] = await plans(true);
    strictEqual(invalid, valid);
    match(valid, /may reboot[^]*not checked, because the change uses secrets/);

    // The marked form of a reference reaches every secret that another patch lists.
    const stored = "{machine: {nodeAnnotations: {a: '$(secret:a)'}}}";
    const listing = `{name: a, annotations: {${ANNOTATION_SECRETS}: a}, inline: ${stored}}`;
    world.head = commitOf({ ...main, [STAGING]: staging.replace("[{", `[${listing}, {`) });
    await fixture.ctl("source sync fleet");
    const marked = JSON.stringify('machine: {nodeLabels: {a: "$(secret:\\x40a)"}}');
    const added = `${stored}}, {name: b, inline: ${marked}`;
    const first = await planWith("valid", added, true);
    strictEqual(await planWith("not valid!", added, true), first);
    match(first, /not checked, because the change uses secrets/);
  });
});
