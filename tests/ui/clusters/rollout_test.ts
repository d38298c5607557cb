// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import type { Locator } from "playwright-core";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { inspect } from "../controls/fixture.ts";
import { uiTest } from "../harness.ts";
import { button, confirmPreview, preview, region, untilReady } from "./page_actions.ts";

/** The phases of the machines, in the order of the list. */
function phasesIn(card: Locator): Promise<string[]> {
  return card.locator(".rollout-machines > li > .badge").allInnerTexts();
}

uiTest("rollouts are followed and steered in the browser", {
  machines: 3,
  cluster: true,
  secured: true,
}, async (ui, t) => {
  const page = await ui.open("/ui/", { role: "Operator" });
  const dialog = page.getByRole("dialog");
  const { machines } = ui.fleet;
  const having = (text: string) => machines.filter(({ config }) => config?.includes(text));
  const maintenance = () => peekResource(ui.state, ClusterMaintenance, "one")?.spec;
  const watchControlPlane = (controlPlaneWatch: string) =>
    putResource(ui.state, ClusterMaintenance, {
      id: "one",
      spec: { controlPlaneWatch },
    });
  const createPatch = async (name: string, text: string, watch: () => Promise<void>) => {
    await page.goto("/ui/clusters/one/config?new=1");
    await page.getByLabel("Name").fill(name);
    await page.getByRole("textbox", { name: "Patch", exact: true }).click();
    await page.keyboard.insertText(text);
    await button(page, "Preview").click();
    await confirmPreview(page, "Apply", undefined, watch);
  };
  const statusOf = (name: string) =>
    page.getByRole("navigation", { name: "Patches" }).getByRole("listitem")
      .filter({ hasText: name });

  await t.step("a good patch passes its canary, is paused, and reaches all machines", async () => {
    // The control plane stays in its health gate until the test has seen everything.
    await watchControlPlane("10m");
    const title = "Rolling out patch burst";
    await createPatch(
      "burst",
      "machine: {kubelet: {extraArgs: {event-burst: '101'}}}",
      async () => {
        const card = region(dialog, title);
        await card.getByText("by operator@example.org").waitFor();
        await card.getByText("canary", { exact: true }).waitFor();
        await card.getByText(/^about .* left$/).waitFor();
        await inspect(page, "patch-dialog");
        const rows = card.getByRole("list", { name: "Progress of each machine" }).locator("> li");
        await rows.filter({ hasText: /control plane\s+Verifying/ }).waitFor();
        await card.getByText(/^[12] of 3 machines done/).waitFor();
        await rows.first().getByText(/^Checks: \d+ passed/).click();
        match(
          await rows.first().innerText(),
          /worker\s+canary\s+Done[^]*The machine is healthy\s+passed/,
        );
        await button(card, "Pause").click();
        await button(preview(page), "Pause").click();
        await ui.until("the cluster is paused", () => maintenance()?.pause !== undefined);
      },
    );
    await statusOf("burst").getByText(/on [12] of 3 machines/).waitFor();
    await page.goto("/ui/changes?tab=tasks");
    await page.getByRole("row", { name: /Rolling out patch burst: [12] of 3|Patch burst waits/ })
      .waitFor();
    await page.getByRole("link", { name: "Rolling out a change to one" }).click();
    await region(page, title).waitFor();
    await button(page, "Resume").first().click();
    await confirmPreview(page);
    await inspect(page, "patch");
    await watchControlPlane("5s");
    await region(page, title).getByText("rolled out", { exact: true }).waitFor();
    await inspect(page, "patch-watched");
    strictEqual(having("event-burst").length, 3);
    await page.goto("/ui/clusters/one/config");
    await statusOf("burst").getByText(/^applied/).waitFor();
  });

  await t.step("a bad patch is rolled back, retried and reverted", async () => {
    const headline =
      /^Patch pods was rolled back on talos-\S+; the other 2 machines are untouched$/;
    await createPatch("pods", "machine: {kubelet: {extraArgs: {max-podz: '200'}}}", async () => {
      await dialog.getByRole("alert").getByText(headline).waitFor();
      await dialog.getByText("unknown flag: --max-podz").first().waitFor();
      deepStrictEqual(await phasesIn(dialog), ["Rolled back", "Queued", "Queued"]);
      strictEqual(await dialog.locator(".notice.running, .badge.running").count(), 0);
      deepStrictEqual(having("max-podz"), []);
      doesNotMatch(await dialog.innerText(), /burst/);
      await inspect(page, "rollback-dialog");
    });
    await statusOf("pods").getByText(/^rolled back on talos-/).waitFor();
    await inspect(page, "rollback-patches");

    const reader = await ui.open("/ui/clusters/one", { role: "Reader" });
    await reader.getByText(/^A configuration change was rolled back/).waitFor();
    ok(await button(reader, "Resume this rollout").isDisabled());
    strictEqual(await button(reader, "Undo").count(), 0);
    doesNotMatch(await reader.locator("body").innerText(), /one-pods|operator@/);
    await reader.close();

    await page.getByRole("link", { name: "Show the rollout" }).click();
    await page.getByText(headline).waitFor();
    await page.locator(".page-title").getByText("rolled back").waitFor();
    doesNotMatch(
      await region(page, "Rollout of patch pods").innerText(),
      /revert|retry|action required|Rolling out|of 3 machines done/i,
    );
    await inspect(page, "rollback");
    await button(page, "Resume this rollout").click();
    await preview(page).getByText("batuta ctl rollout resume one/config").waitFor();
    await Promise.all([
      ui.until("one machine gets the patch again", () => having("max-podz").length === 1),
      confirmPreview(page),
    ]);
    await ui.until("it is rolled back again", () => having("max-podz").length === 0);
    await page.getByText(headline).waitFor();
    await button(page, "Undo").click();
    await confirmPreview(page, "Undo");
    await page.getByText(headline).waitFor({ state: "detached" });
    strictEqual(peekResource(ui.state, ConfigPatch, "500-one-pods"), undefined);
    await untilReady(ui, 3);
  });

  await t.step("a forgotten drain blocks an upgrade until it is uncordoned", async () => {
    const drained = machines[2];
    ok(drained);
    const { hostname } = drained.view();
    for (
      const words of [["cluster", "set", "one", "--max-unavailable", "1"], [
        "machine",
        "drain",
        drained.uuid,
      ]]
    ) {
      const [code, output] = await ui.ctl(...words);
      strictEqual(code, 0, output);
    }
    const title = "Upgrading Talos to 1.13.9";
    const headline = new RegExp(`^The Talos upgrade is blocked: .* ${hostname}, which is drained`);
    await page.goto("/ui/clusters/one/upgrade?talos=1.13.9");
    await button(page, "Preview").click();
    await confirmPreview(page, "Start", undefined, async () => {
      await region(dialog, title).getByRole("alert").getByText(headline).waitFor();
      await inspect(page, "blocked-dialog");
    });
    await page.goto("/ui/");
    await region(page, "Action required").getByText(/which is drained/).waitFor();
    strictEqual(await page.getByText("No action required.").count(), 0);
    await inspect(page, "blocked-fleet");
    await page.goto("/ui/machines");
    await page.getByRole("row", { name: /1\.12\.11 → 1\.13\.9/ }).nth(2).waitFor();
    await page.goto("/ui/clusters/one");
    const card = region(page, title);
    await card.getByText(headline).waitFor();
    await page.getByText("Talos 1.12.11 → 1.13.9 ·").waitFor();
    await card.locator('.steps [data-state="failed"]').getByText("Draining").waitFor();
    doesNotMatch(await card.innerText(), / left\b/);
    await inspect(page, "blocked");
    await button(card, `Uncordon ${hostname}`).click();
    await confirmPreview(page, "Uncordon", undefined, async () => {
      await region(dialog, title).getByText(/^[12] of 3 machines upgraded/).waitFor();
    });
    await inspect(page, "upgrade");
    await card.waitFor({ state: "detached" });
    deepStrictEqual(machines.map((one) => one.view().version), Array(3).fill("v1.13.9"));
  });
});
