// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test steps in which the page of a machine follows it through a skip, a reboot and a shutdown. @module */

import { match, ok, strictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_MACHINE_LOCKED } from "../../../resources/labels.ts";
import { untilInventoried } from "../../support/emulated_cluster.ts";
import { button, confirmPreview, preview } from "./page_actions.ts";
import type { Ui } from "../harness.ts";
import { go } from "../setup/page_actions.ts";
import { failReads } from "../failed_reads.ts";

/** Ends with a worker that is off. */
export async function machineStateSteps(ui: Ui, page: Page, t: Deno.TestContext): Promise<void> {
  const [, worker] = ui.fleet.machines;
  // An older Talos cannot shut down in maintenance mode.
  const [spare] = ui.boot({ talosVersion: "v1.13.9" }).machines;
  ok(worker && spare);
  await go(page, `/machines/${worker.uuid}?tab=services`);
  const choose = async (action: string): Promise<void> => {
    await page.getByRole("tab", { name: "Services" }).waitFor();
    await page.keyboard.press(".");
    await page.getByRole("option").getByText(action, { exact: true }).click();
  };
  const lockOf = () =>
    peekResource(ui.state, MachineSetNode, worker.uuid)?.metadata
      .annotations[ANNOTATION_MACHINE_LOCKED];
  const kubelet = page.getByRole("row", { name: /^kubelet/ });

  await t.step("Skip writes a skip, which allows a replacement", async () => {
    await kubelet.waitFor();
    await choose("Skip");
    await confirmPreview(page, "Skip");
    match(lockOf() ?? "", /^skipped/);
    await choose("Resume");
    await confirmPreview(page, "Resume");
    ok(lockOf() === undefined);
  });
  await t.step("an install disk that cannot be read is not shown as unset", async () => {
    await untilInventoried(ui.state, spare.uuid);
    await failReads(page, "MachineInstallDiskConfigs", "no answer");
    await page.goto(`/ui/machines/${spare.uuid}`);
    await button(page, "Choose install disk").click();
    await page.getByRole("dialog").getByText("no answer").waitFor();
    strictEqual(await page.getByLabel("Disk", { exact: true }).count(), 0);
    await page.unrouteAll();
  });
  await t.step("a free machine's shutdown shows what it waits for", async () => {
    await page.goto(`/ui/machines/${spare.uuid}`);
    await choose("Shut down");
    await button(preview(page), "Shut down").click();
    await page.getByText("Waiting for 1 machine to disconnect").waitFor();
  });
  await t.step("a service's log is requested again after a reboot", async () => {
    await page.goto(`/ui/machines/${worker.uuid}?tab=logs&log=kubelet`);
    await page.getByRole("log").getByText(/Kubelet version/).first().waitFor();
    const reopened = page.waitForRequest(/MachineService\/Logs$/);
    worker.reboot();
    await reopened;
  });
  await t.step("no service is healthy during a shutdown", async () => {
    await page.goto(`/ui/machines/${worker.uuid}?tab=services`);
    await kubelet.waitFor();
    await choose("Shut down");
    await confirmPreview(page, "Shut down");
    await page.getByText("The machine is shutting down").waitFor();
    await kubelet.getByText("unknown", { exact: true }).waitFor();
  });
}
