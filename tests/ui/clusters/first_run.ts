// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test steps for the first-run checklist and the progress of a creation. @module */

import { match, strictEqual } from "node:assert";
import type { Page } from "playwright-core";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import type { EmulatedMachine } from "../../../lab/machine.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { untilInventoried } from "../../support/emulated_cluster.ts";
import { assertAccessible } from "../browser.ts";
import type { Ui } from "../harness.ts";
import { button, region, tabTo } from "./page_actions.ts";

/** Gets an image on the start page of an empty server, and powers the machines on. */
export async function getFirstMachines(
  ui: Ui,
  page: Page,
  machines: readonly EmulatedMachine[],
): Promise<void> {
  const reader = await ui.open("/ui/", { role: "Reader" });
  await reader.getByText("after a user with the Operator role has added them").waitFor();
  await reader.close();
  const checklist = region(page, "Get started");
  await tabTo(button(checklist, "Get image"));
  await page.keyboard.press("Enter");
  const link = checklist.getByRole("link", { name: "Download the image" });
  match(await link.getAttribute("href") ?? "", /\/image\/[\da-f]{64}\/.*metal-amd64\.iso$/);
  await assertAccessible(page);
  for (const machine of machines) machine.powerOn();
  for (const { uuid } of machines) await untilInventoried(ui.state, uuid);
  await checklist.getByText(/^3 machines connected: talos-/).waitFor();
  await checklist.getByText("2 of 4 steps done").waitFor();
}

/** Checks the stepper of a new cluster whose machines do not answer yet, and lets them continue. */
export async function followCreation(
  ui: Ui,
  page: Page,
  machines: readonly EmulatedMachine[],
): Promise<void> {
  const stepper = region(page, "Creating the cluster");
  await stepper.waitFor();
  await page.reload();
  await stepper.getByText("0 of 2 machines ready").waitFor();
  await page.getByText("0 of 2 machines healthy").waitFor();
  await stepper.locator('[aria-current="step"]').getByText("Installing").waitFor();
  await stepper.getByRole("link", { name: /^talos-/ }).nth(1).waitFor();
  strictEqual(
    await stepper.locator("time").first().getAttribute("datetime"),
    new Date(instantMs(peekResource(ui.state, Cluster, "one")?.metadata.created)).toISOString(),
  );
  await assertAccessible(page);
  for (const machine of machines) machine.hangApi(undefined);
  await stepper.waitFor({ state: "detached" });
}

/** Takes the last step of the checklist, and returns to the current page. */
export async function finishChecklist(page: Page): Promise<void> {
  const [before, checklist] = [page.url(), region(page, "Get started")];
  await page.goto("/ui/");
  await checklist.getByText("batuta ctl kubeconfig one").waitFor();
  await checklist.getByText("works only with the plugin oidc-login").waitFor();
  const [download] = await Promise.all([
    page.waitForEvent("download"),
    button(checklist, "Download kubeconfig").click(),
  ]);
  match(await Deno.readTextFile(await download.path()), /oidc-login/);
  await button(checklist, "Finish").click();
  await checklist.waitFor({ state: "detached" });
  strictEqual(await page.evaluate('localStorage.getItem("batuta.first-run")'), "dismissed");
  await page.goto(before);
}
