// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Test steps for UI actions whose preconditions are written directly to a state without
 * controllers.
 *
 * @module
 */

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { listResources, peekResource, putResource, replaceResource } from "../../lib/cosi/typed.ts";
import { InfraMachineConfigSpec_AcceptanceStatus as Acceptance } from "../../proto/gen/omni/specs_pb.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ANNOTATION_REPLACE, LABEL_INFRA_PROVIDER_ID } from "../../resources/labels.ts";
import { MachineClass, MachineStatus } from "../../resources/machine/machine.ts";
import { InfraMachine, InfraMachineConfig } from "../../resources/provider/infra_machine.ts";
import type { Ui } from "./harness.ts";

async function click(page: Page, ...names: string[]): Promise<void> {
  for (const name of names) {
    await page.getByRole("button", { name, exact: true }).or(page.getByRole("menuitem", { name }))
      .click();
  }
}

/** Powers a machine of a provider on, and cancels its replacement, from the side panel. */
export async function keepMachine(ui: Ui, page: Page): Promise<void> {
  const off = listResources(ui.state, MachineStatus).find(({ spec }) =>
    !spec.connected && spec.cluster
  );
  const id = off?.metadata.id ?? "";
  const node = peekResource(ui.state, MachineSetNode, id);
  ok(off && node);
  await replaceResource(ui.state, MachineStatus, off, {
    spec: off.spec,
    labels: { ...off.metadata.labels, [LABEL_INFRA_PROVIDER_ID]: "metal" },
  });
  await replaceResource(ui.state, MachineSetNode, node, {
    spec: {},
    annotations: { [ANNOTATION_REPLACE]: "" },
  });
  await putResource(ui.state, InfraMachine, { id, spec: {} });
  await putResource(ui.state, InfraMachineConfig, {
    id,
    spec: { acceptanceStatus: Acceptance.ACCEPTED, powerOffRequestId: "1" },
  });
  await page.goto(`/ui/machines?machine=${id}`);
  await click(page, "Actions", "Power on", "Power on", "Done");
  strictEqual(peekResource(ui.state, InfraMachineConfig, id)?.spec.powerOffRequestId, "");
  await click(page, "Actions", "Cancel replacement", "Apply", "Done");
  deepStrictEqual({ ...peekResource(ui.state, MachineSetNode, id)?.metadata.annotations }, {});
  await click(page, "Actions");
  await page.getByRole("menuitem", { name: "Remove from cluster", disabled: false }).waitFor();
  await page.getByRole("menuitem", { name: "Cancel replacement" }).waitFor({ state: "detached" });
}

/** Edits a resource that another user changes at the same time. */
export async function editInConflict(ui: Ui, page: Page): Promise<void> {
  const write = (label: string) =>
    putResource(ui.state, MachineClass, { id: "big", spec: { matchLabels: [label] } });
  await write("first");
  await page.goto("/ui/resources/machineclasses/big");
  const document = await page.getByRole("group", { name: "Document" }).innerText();
  await ui.until(
    "its keys are colored",
    () => page.evaluate<boolean>('CSS.highlights.get("yaml-key")?.size > 5'),
  );
  await click(page, "Edit");
  await page.getByRole("dialog").getByRole("textbox").press("Control+a");
  await page.keyboard.insertText(document.replace("first", "mine"));
  await write("theirs");
  await click(page, "Preview");
  await page.getByRole("group", { name: "Their change" }).getByText("theirs").waitFor();
  await page.getByRole("group", { name: "Your change" }).getByText("mine").waitFor();
  ok(await page.getByRole("button", { name: "Apply", exact: true }).isDisabled());
  await page.getByLabel("Overwrite their change").check();
  await click(page, "Apply", "Done");
  deepStrictEqual(peekResource(ui.state, MachineClass, "big")?.spec.matchLabels, ["mine"]);
}
