// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { match, ok, strictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { inspect } from "../controls/fixture.ts";
import { type Ui, uiTest } from "../harness.ts";
import { button, confirmPreview, preview, region } from "./page_actions.ts";
import { fill, go } from "../setup/page_actions.ts";
import { undoBadPatch } from "./bad_patch.ts";
import { machineStateSteps } from "./machine_states.ts";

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

  await t.step("all clusters are paused and resumed", () => pauseAll(ui, page));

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

  await t.step("a bad patch is undone from the Fleet page", () => undoBadPatch(ui, page));
  await machineStateSteps(ui, page, t);
});

async function pauseAll(ui: Ui, page: Page): Promise<void> {
  await go(page, "/clusters");
  await button(page, "Pause all").first().click();
  await fill(page, { Reason: "outage", Duration: "2h" });
  await button(page, "Preview").click();
  await preview(page).getByText(/^Pauses /).waitFor();
  await inspect(page, "pause");
  await confirmPreview(page);
  const notice = /clusters are paused by operator@example.org until \d+ \w+ 2.*: outage/;
  await page.getByText(notice).waitFor();
  await inspect(page, "global-pause");
  await using reader = await ui.open("/ui/", { role: "Reader" });
  await reader.getByText(notice).first().waitFor();
  ok(await button(reader, "Resume all").isDisabled());
  await button(page, "Resume all").click();
  await confirmPreview(page);
  await page.getByText(notice).waitFor({ state: "detached" });
}
