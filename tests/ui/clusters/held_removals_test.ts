// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { tearDownUnplanned } from "../../../server/changes/unplanned_removals.ts";
import { uiTest } from "../harness.ts";
import { button, confirmPreview, preview } from "./page_actions.ts";

uiTest("an approval of held deletions names the wipes, and covers no other machines", {
  machines: 3,
  cluster: true,
  config: { risks: { deletionProtection: true } },
}, async (ui) => {
  const [, kept = "", wiped = ""] = ui.ids;
  for (const id of [kept, wiped]) await tearDownUnplanned(ui.state, refOf(MachineSetNode, id));
  const page = await ui.open("/ui/clusters/one");
  const consent = button(preview(page), "Acknowledge");
  const review = async (machines: string): Promise<void> => {
    await page.getByText(`would wipe ${machines};`).first().waitFor();
    await button(page, "Acknowledge the risk").click();
    await button(page, "Preview").click();
    await consent.waitFor();
    match(await preview(page).innerText(), new RegExp(`Drains and wipes ${machines} that`));
    ok(await consent.isDisabled());
  };
  await review("2 machines");
  strictEqual((await ui.ctl("machine", "wipe", kept, "--cancel"))[0], 0);
  await page.getByText("would wipe 1 machine;").first().waitFor();
  await page.getByLabel("Type one to confirm").fill("one");
  await consent.click();
  await preview(page).getByText("This risk has changed or ended").waitFor();
  deepStrictEqual(listResources(ui.state, RiskAcknowledgement), []);

  await page.reload();
  await review("1 machine");
  await confirmPreview(page, "Acknowledge", "one");
  await ui.until("the machine has left", () => !peekResource(ui.state, MachineSetNode, wiped));
  strictEqual(peekResource(ui.state, MachineSetNode, kept)?.metadata.phase, "running");
});
