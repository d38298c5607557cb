// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { deepStrictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { countReady, createLabeledCluster } from "../../support/staged_fleet.ts";
import { assertAccessible } from "../browser.ts";
import { uiTest } from "../harness.ts";
import { button, confirmPreview, preview, region } from "./page_actions.ts";

/** The folder for screenshots; without it, none are taken. */
const PICTURES = Deno.env.get("BATUTA_UI_PICTURES");

async function savePictures(page: Page, name: string): Promise<void> {
  if (PICTURES === undefined) return;
  for (const [width, height] of [[390, 844], [1280, 800]] as const) {
    await page.setViewportSize({ width, height });
    for (const colorScheme of ["dark", "light"] as const) {
      await page.emulateMedia({ colorScheme });
      const path = `${PICTURES}/${name}-${width}-${colorScheme}.png`;
      await page.screenshot({ path, animations: "disabled" });
    }
  }
}

uiTest(
  "a staged patch is started, approved and reverted in the browser",
  { machines: 2 },
  async (ui) => {
    await createLabeledCluster(ui.state, "stage", "staging", ui.ids.slice(0, 1));
    await createLabeledCluster(ui.state, "main", "prod", ui.ids.slice(1));
    await ui.until("both clusters are ready", async () => await countReady(ui.state) === 2);
    const patched = () =>
      ui.fleet.machines.map(({ config }) => config?.includes("example.org/tier"));
    const page = await ui.open("/ui/upgrades?dialog=new");
    const form = page.getByRole("dialog", { name: "New staged upgrade" });
    const head = page.locator(".page-head");
    const untilCompleted = () => head.getByText("completed", { exact: true }).waitFor();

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
    await savePictures(page, "form");
    await button(form, "Preview").click();
    await preview(page).getByText("Roll the patch tier out to 2 clusters, in 2 waves").waitFor();
    await preview(page).getByText(/^stage: patch tier \(1 machine/).waitFor();
    await savePictures(page, "plan");
    await confirmPreview(page, "Start");

    await region(page, "Progress").getByText("Wave 2 needs an approval").waitFor();
    deepStrictEqual(patched(), [true, false]);
    await assertAccessible(page);
    await savePictures(page, "approval");
    await button(head, "Approve").click();
    await confirmPreview(page, "Approve");
    await untilCompleted();
    deepStrictEqual(patched(), [true, true]);

    await button(head, "Undo").click();
    await confirmPreview(page, "Undo");
    await page.getByRole("heading", { name: "revert-2" }).waitFor();
    await untilCompleted();
    deepStrictEqual(patched(), [false, false]);
  },
);
