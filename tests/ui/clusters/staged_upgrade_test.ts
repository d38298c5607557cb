// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { countReady, createLabeledCluster } from "../../support/staged_fleet.ts";
import { assertAccessible } from "../browser.ts";
import { type Ui, uiTest } from "../harness.ts";
import {
  button,
  confirmPreview,
  ODD_TEXT,
  preview,
  region,
  runInstead,
  tabTo,
} from "./page_actions.ts";

/** The part of `ODD_TEXT` that is lost if it is taken for HTML. */
const MARKUP = "<b>it's</b>";

function setPaused({ state }: Ui, id: string, isPaused: boolean): Promise<void> {
  const spec = { controlPlaneWatch: "0s", ...isPaused && { pause: { reason: ODD_TEXT } } };
  return putResource(state, ClusterMaintenance, { id, spec });
}

function annotate({ state }: Ui, id: string, annotations: Record<string, string>): Promise<void> {
  const cluster = peekResource(state, Cluster, id);
  ok(cluster);
  const { spec, metadata: { labels } } = cluster;
  return putResource(state, Cluster, { id, spec, labels, annotations });
}

uiTest("a staged upgrade is run in the browser", { machines: 2 }, async (ui, t) => {
  await createLabeledCluster(ui.state, "stage", "staging", ui.ids.slice(0, 1));
  await createLabeledCluster(ui.state, "main", "prod", ui.ids.slice(1));
  await ui.until("both clusters are ready", async () => await countReady(ui.state) === 2);
  for (const id of ["stage", "main"]) await setPaused(ui, id, true);
  const page = await ui.open("/ui/upgrades");
  const [form, progress] = [
    page.getByRole("dialog", { name: "New staged upgrade" }),
    region(page, "Progress"),
  ];
  const versions = () => ui.fleet.machines.map((machine) => machine.view().version);
  const untilPhase = (phase: string) =>
    page.locator(".page-head").getByText(phase, { exact: true }).waitFor();
  const act = async (verb: string, within = page.locator(".page-head")) => {
    await tabTo(button(within, verb));
    await page.keyboard.press("Enter");
    await confirmPreview(page, verb);
  };

  await t.step("the form refuses a misspelled wave, and shows the plan", async () => {
    await page.getByText("No staged upgrades yet").waitFor();
    await button(page, "New staged upgrade").and(page.locator('[aria-disabled="false"]')).first()
      .waitFor();
    await page.keyboard.press("n");
    await form.getByRole("combobox", { name: "Talos" }).selectOption("1.13.9");
    await form.locator('datalist option[value="stage"]').waitFor({ state: "attached" });
    await form.getByLabel("Soak time").fill("0");
    await form.getByLabel("Waves").fill("env=stagign");
    await assertAccessible(page);
    await form.getByLabel("Waves").press("Enter");
    await preview(page).getByText('the wave "env=stagign" matches none').waitFor();
    await button(preview(page), "Cancel").click();
    await form.getByLabel("Waves").fill("env & env in (staging, qa)");
    await form.getByLabel("Waves").press("Enter");
    await preview(page).getByText("Upgrade 2 clusters to Talos 1.13.9, in 2 waves").waitFor();
    await preview(page).getByText(/^Wave 1 .*stage: .*Talos 1.13.9/).getByText(MARKUP).waitFor();
    await assertAccessible(page);
    match(await runInstead(ui, page, " --dry-run"), /1 \(canary\) +stage /);
    await confirmPreview(page, "Start");
    await page.getByRole("heading", { name: "upgrade-1" }).waitFor();
    await progress.getByText("waiting for stage").getByText(MARKUP).waitFor();
  });

  await t.step("a failed canary stops it, and is upgraded after a resume", async () => {
    await annotate(ui, "stage", { [ANNOTATION_MANAGED_BY_GITOPS]: ODD_TEXT });
    await untilPhase("failed");
    await progress.getByText("Stopped by stage").getByText(MARKUP).waitFor();
    await assertAccessible(page);
    await annotate(ui, "stage", {});
    await act("Resume");
    await act("Pause");
    await untilPhase("paused");
    await setPaused(ui, "stage", false);
    await act("Resume");
    await region(page, "Wave 1").getByText("Upgraded", { exact: true }).waitFor();
    await progress.getByText("waiting for main").waitFor();
    deepStrictEqual(versions(), ["v1.13.9", "v1.12.11"]);
  });

  await t.step("it completes when the waiting cluster is skipped", async () => {
    await act("Skip", region(page, "Wave 2"));
    await untilPhase("completed");
    await progress.getByText("1 of 2 clusters upgraded, 1 skipped").waitFor();
    strictEqual(await button(page, "Abort").count(), 0);
  });

  await t.step("another one leaves the upgraded cluster out, and is aborted", async () => {
    await page.goto("/ui/upgrades?dialog=new");
    await form.getByRole("combobox", { name: "Clusters" }).selectOption("By label");
    await form.getByLabel("Label selector").fill("env");
    await form.getByRole("combobox", { name: "Talos" }).selectOption("1.13.9");
    await button(form, "Preview").click();
    await preview(page).getByText("stage: up to date").waitFor();
    await confirmPreview(page, "Start");
    await region(page, "Not changed").getByRole("link", { name: "stage" }).waitFor();
    await act("Abort");
    await untilPhase("aborted");
    await page.getByRole("navigation", { name: "Breadcrumbs" }).getByRole("link").click();
    await page.getByRole("row", { name: /^upgrade-2 aborted/ }).waitFor();
    await page.getByRole("row", { name: /^upgrade-1 completed/ }).waitFor();
    await assertAccessible(page);
    deepStrictEqual(versions(), ["v1.13.9", "v1.12.11"]);
  });

  await t.step("a staged patch is started, approved and undone", async () => {
    const patched = () =>
      ui.fleet.machines.map(({ config }) => config?.includes("example.org/tier"));
    await setPaused(ui, "main", false);
    await page.goto("/ui/upgrades?dialog=new");
    await form.getByRole("combobox", { name: "Roll out" }).selectOption("A config patch");
    await form.getByLabel("Patch name").fill("tier");
    await form.getByLabel("Talos patch").fill(
      "machine:\n  nodeLabels:\n    example.org/tier: general\n",
    );
    await form.locator('datalist option[value="stage"]').waitFor({ state: "attached" });
    await form.getByLabel("Waves").fill("env=staging");
    await form.getByLabel("Soak time").fill("0");
    await form.getByRole("combobox", { name: "Wait for approval" }).selectOption(
      "After the canary",
    );
    await assertAccessible(page);
    await button(form, "Preview").click();
    await preview(page).getByText("Roll the patch tier out to 2 clusters, in 2 waves").waitFor();
    await preview(page).getByText(/^Wave 1 .*stage: patch tier \(1 machine/).waitFor();
    await confirmPreview(page, "Start");

    await region(page, "Progress").getByText("Wave 2 needs an approval").waitFor();
    deepStrictEqual(patched(), [true, false]);
    await assertAccessible(page);
    await act("Approve");
    await untilPhase("completed");
    deepStrictEqual(patched(), [true, true]);

    await act("Undo");
    await page.getByRole("heading", { name: /^revert-/ }).waitFor();
    await untilPhase("completed");
    deepStrictEqual(patched(), [false, false]);
  });
});
