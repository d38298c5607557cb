// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { deepStrictEqual, doesNotMatch } from "node:assert/strict";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { assertAccessible } from "../browser.ts";
import { uiTest } from "../harness.ts";
import { button, confirmPreview, region } from "./page_actions.ts";

uiTest("the pages follow a second user, and a machine that is off", {
  machines: 3,
  cluster: true,
  secured: true,
}, async (ui, t) => {
  const [, leaving, lost] = ui.fleet.machines;
  if (!leaving || !lost) throw new TypeError("The lab has three machines");
  const ctl = async (...args: string[]): Promise<void> => {
    const [code, output] = await ui.ctl(...args);
    deepStrictEqual(code, 0, output);
  };
  const page = await ui.open("/ui/machines");

  await t.step("a filter of labels is saved as a class, and another is refused", async () => {
    await ctl("machine", "label", leaving.uuid, "room=hall 3", "--yes");
    await page.getByLabel("Filter machines").fill("room=hall 3");
    await page.getByText("1 of 3 machines").waitFor();
    await button(page, "Save as class").click();
    await page.getByText("1 matching machine, 0 available").waitFor();
    await page.getByLabel("Name", { exact: true }).fill("hall");
    await button(page, "Preview").click();
    await confirmPreview(page, "Create");
    deepStrictEqual(peekResource(ui.state, MachineClass, "hall")?.spec.matchLabels, [
      "room=hall 3",
    ]);
    await page.goto("/ui/machines?q=connected");
    await button(page, "Save as class").click();
    await page.getByText("it cannot express connected").waitFor();
    await assertAccessible(page);
  });

  await t.step("a typed template is discarded only after a question", async () => {
    await page.goto("/ui/new-cluster");
    await button(page, "Import template").click();
    const editor = page.getByRole("textbox", { name: "Template", exact: true });
    await editor.fill("kind: Cluster");
    await button(page, "Close").click();
    await button(page, "Keep editing").waitFor();
    await assertAccessible(page);
    await page.keyboard.press("Enter");
    await button(page, "Keep editing").waitFor({ state: "detached" });
    deepStrictEqual(await editor.innerText(), "kind: Cluster");
    await button(page, "Close").click();
    await button(page, "Discard").click();
    await editor.waitFor({ state: "detached" });
  });

  await t.step("a wipe that waits for a pause is canceled on its card", async () => {
    await page.goto("/ui/clusters/one");
    await ctl("rollout", "pause", "one", "--for", "2h");
    await ctl("cluster", "scale", "one", "--remove", leaving.uuid, "--no-wait", "--yes");
    const card = region(page, "Removing machines");
    await button(card, `Keep ${leaving.view().hostname}`).click();
    await confirmPreview(page, "Cancel removal");
    await card.waitFor({ state: "detached" });
    deepStrictEqual(
      peekResource(ui.state, MachineSetNode, leaving.uuid)?.metadata.phase,
      "running",
    );
    await ctl("rollout", "resume", "one", "--yes");
    await page.goto("/ui/changes");
    await page.getByRole("row").filter({ hasText: "MachineSetNode" })
      .getByText(leaving.view().hostname).first().waitFor();
  });

  await t.step("a deletion is blocked by a machine that is off", async () => {
    const { hostname } = lost.view();
    await page.goto("/ui/clusters/one");
    await lost.powerOff();
    await ui.until(
      "the server has lost the machine",
      () => peekResource(ui.state, MachineStatus, lost.uuid)?.spec.connected === false,
    );
    await ctl("cluster", "set", "one", "--deletion-protection", "off", "--yes");
    await ctl("cluster", "delete", "one", "--no-wait", "--yes");
    const row = region(page, "Deleting the cluster").getByRole("listitem").filter({
      has: page.getByRole("link", { name: hostname }),
      hasText: "must be reset and is not connected",
    }).last();
    await row.waitFor();
    doesNotMatch(await row.innerText(), /erasing|rebooting/);
    await page.goto("/ui/machines");
    await page.getByRole("row", { name: new RegExp(`${hostname}.*disconnected`) }).waitFor();
  });
});
