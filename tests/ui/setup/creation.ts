// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test steps that create the cluster "two" with all options, and edit its rules. @module */

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { Page } from "playwright-core";
import { createResource, peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineLabel } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { planSync } from "../../../resources/templates/change_set.ts";
import { readExisting } from "../../../resources/templates/existing.ts";
import { loadTemplate } from "../../../resources/templates/load.ts";
import { assertAccessible } from "../browser.ts";
import {
  button,
  choose,
  confirmPreview,
  ODD_TEXT,
  preview,
  region,
} from "../clusters/page_actions.ts";
import type { Ui } from "../harness.ts";
import { codeOf, fill, go, writeInEditor } from "./page_actions.ts";

/** Asserts that `ctl template sync` would change nothing. */
async function assertInSync({ state }: Ui, text: string): Promise<void> {
  const template = await loadTemplate({ file: "template", text });
  const { changes, kept } = planSync(template, await readExisting(state, template));
  deepStrictEqual([changes, kept], [[], []]);
}

async function createClass(ui: Ui, page: Page): Promise<void> {
  const labels = { rack: "4", note: ODD_TEXT };
  await createResource(ui.state, MachineLabel, ui.ids[3] ?? "", { spec: {}, labels });
  await go(page, "/classes");
  await button(page, "New machine class").first().click();
  await fill(page, { Name: "rack-4", Selectors: "rack in (4" });
  await page.getByText("Cannot read selector").first().waitFor();
  await fill(page, { Selectors: "\nrack in (4, 5)\n" });
  await button(page, "amd64").click();
  await page.getByText("1 matching machine, 1 available").waitFor();
  await assertAccessible(page);
  await button(page, "Preview").click();
  await confirmPreview(page, "Create");
  await region(page, "rack-4").getByText("1 matching machine, 1 available").waitFor();
}

async function fillForm(ui: Ui, page: Page): Promise<void> {
  await go(page, "/new-cluster");
  await fill(page, { Name: "two", Labels: "env=prod", "Pod CIDRs": "10.96.0.0/16" });
  await page.getByText("overlaps with the pod subnet").waitFor();
  await fill(page, {
    "Pod CIDRs": "10.128.0.0/16",
    "Service CIDRs": " 10.129.0.0/16,",
    "etcd backup interval": "1s",
    Extensions: "siderolabs/iscsi-tools, icsi",
  });
  await go(page, "/classes");
  await region(page, "rack-4").waitFor();
  await go(page, "/new-cluster");
  strictEqual(await page.getByLabel("Pod CIDRs").inputValue(), "10.128.0.0/16");
  await page.getByText("<b>it's</b>").waitFor();
  const address = ui.fleet.machines[2]?.hardware.address ?? "";
  const row = page.getByRole("row").filter({ has: page.getByText(address, { exact: true }) });
  await row.getByRole("radio", { name: "Control plane" }).check();
  await row.getByLabel("Install disk").selectOption({ index: 1 });
  await page.getByRole("group", { name: "Workers" }).getByLabel("Source").selectOption("rack-4");
  await page.getByLabel("CNI", { exact: true }).selectOption("none");
  await page.getByLabel("Encrypt the system disks").check();
  await button(page, "Preview").click();
  await preview(page).getByText('does not list the extension "icsi"').waitFor();
  const refusal = await preview(page).getByRole("alert").innerText();
  match(refusal, /interval must be from/);
  doesNotMatch(refusal, /that exists/);
  await button(page, "Cancel").click();
  await fill(page, { "etcd backup interval": "6h", Extensions: "siderolabs/iscsi-tools" });
  await button(page, "Add a patch").click();
  await fill(page.getByRole("dialog"), { Name: "bad" });
  await writeInEditor(page, "Patch", "cluster: {network: {cni: {name: cilium}}}");
  await button(page, "Save").click();
  await region(page, "Network").getByText("Network settings are also in: bad.").waitFor();
  await assertAccessible(page);
  await button(page, "Preview").click();
  await preview(page).getByText("would get no configuration").first().waitFor();
  await button(page, "Cancel").click();
  await button(page.getByRole("group", { name: "bad" }), "Remove").click();
}

/** Exports the form, and imports the file with two additions. Returns the form's new template. */
async function exportAndImport(page: Page): Promise<string> {
  const exported = async () => {
    await button(page, "Export template").click();
    const text = await codeOf(page, "Template");
    await page.keyboard.press("Escape");
    return text;
  };
  const template = (await exported())
    .replace(
      "kind: Workers",
      "kind: Workers\nannotations: {owner: me}\npatches: [file: a/env.yaml]",
    );
  await fill(page, { Name: "other", "Pod CIDRs": "" });
  await button(page, "Import template").click();
  const choose = (name: string, text: string) =>
    page.getByLabel("files that it names")
      .setInputFiles({ name, mimeType: "text/yaml", buffer: Buffer.from(text) });
  await choose("two.yaml", template);
  await page.getByText('needs the file "a/env.yaml"').waitFor();
  await assertAccessible(page);
  await choose("env.yaml", "machine: {env: {FROM: file}}\n");
  await page.getByText("Chosen: two.yaml, env.yaml").waitFor();
  await button(page, "Load into the form").click();
  await page.getByText("Workers: annotations.owner").waitFor();
  strictEqual(await page.getByLabel("Pod CIDRs").inputValue(), "10.128.0.0/16");
  return await exported();
}

async function createCluster(ui: Ui, page: Page): Promise<void> {
  const template = await exportAndImport(page);
  await button(page, "Preview").click();
  await button(preview(page), "Create").waitFor();
  strictEqual(peekResource(ui.state, Cluster, "two"), undefined);
  await confirmPreview(page, "Create");
  await assertInSync(ui, template);
  const [controlPlane, worker] = ui.fleet.machines.slice(2);
  await ui.until(
    "both machines are configured",
    () => [controlPlane, worker].every((each) => /^machine:/m.test(each?.config ?? "")),
  );
  match(controlPlane?.config ?? "", /name: none.*10\.128\.0\.0\/16.*10\.129\.0\.0\/16/s);
  match(worker?.config ?? "", /FROM: file.*10\.128\.0\.0\/16/s);
  const cluster = peekResource(ui.state, Cluster, "two");
  ok(cluster?.spec.features?.diskEncryption);
  strictEqual(cluster.spec.backupConfiguration?.interval?.seconds, 21_600n);
  strictEqual(cluster.metadata.labels.env, "prod");
}

async function editRules(ui: Ui, page: Page): Promise<void> {
  await go(page, "/clusters/two?tab=machines");
  await button(region(page, "two-workers"), "Update strategy").click();
  await page.getByLabel("Configuration changes").selectOption({
    label: "One canary, then all at once",
  });
  await fill(page, { "Upgrades at a time": "3" });
  await assertAccessible(page);
  await button(page, "Preview").click();
  await confirmPreview(page);
  const spec = peekResource(ui.state, MachineSet, "two-workers")?.spec;
  deepStrictEqual([spec?.updateStrategy, spec?.upgradeStrategyConfig?.rolling?.maxParallelism], [
    0,
    3,
  ]);
  await go(page, "/clusters/two?tab=maintenance");
  await button(page, "Enable auto-repair").click();
  await fill(page, { "Reboot after": "2 H" });
  await assertAccessible(page);
  await button(page, "Preview").click();
  await confirmPreview(page);
  await page.getByText("after 2h not ready").waitFor();
  await button(region(page, "Auto-repair"), "Disable").click();
  await confirmPreview(page);
  strictEqual(peekResource(ui.state, ClusterMaintenance, "two")?.spec.repair, undefined);
}

/** Needs a backup store and two free machines. */
export async function creationSteps(ui: Ui, page: Page, t: Deno.TestContext): Promise<void> {
  await t.step(
    "a machine class is created, with its matching machines",
    () => createClass(ui, page),
  );
  await t.step("the form refuses wrong subnets and a wrong patch", () => fillForm(ui, page));
  await t.step("the form and its template give the same cluster", () => createCluster(ui, page));
  await t.step("the update strategy and the repair rule are edited", () => editRules(ui, page));
  await t.step("the running cluster is exported as a template", async () => {
    await choose(page, "Export template");
    await assertInSync(ui, await codeOf(page, "Template"));
    await page.keyboard.press("Escape");
  });
}
