// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

/** The page of a machine follows it through a skip, a reboot and a shutdown. @module */

import { match, ok } from "node:assert/strict";
import { peekResource } from "../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ANNOTATION_MACHINE_LOCKED } from "../../resources/labels.ts";
import { untilInventoried } from "../support/emulated_cluster.ts";
import { button, confirmPreview, preview } from "./clusters/page_actions.ts";
import { uiTest } from "./harness.ts";

uiTest(
  "a machine's page shows its present state",
  { machines: 2, cluster: true },
  async (ui, t) => {
    const [, worker] = ui.fleet.machines;
    // An older Talos cannot shut down in maintenance mode.
    const [spare] = ui.boot({ talosVersion: "v1.13.9" }).machines;
    ok(worker && spare);
    const page = await ui.open(`/ui/machines/${worker.uuid}?tab=services`);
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
    await t.step("a free machine's shutdown shows what it waits for", async () => {
      await untilInventoried(ui.state, spare.uuid);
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
  },
);
