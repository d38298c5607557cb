// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { OngoingTask } from "../../../resources/cluster/cluster_statuses.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { readDocuments } from "../../../resources/text/document.ts";
import { assertAccessible } from "../browser.ts";
import {
  assertNoControlCharacters,
  block,
  confirmPreview,
  copied,
  ODD,
  ODD_SHOWN,
  openTab,
  press,
  rowWith,
  saved,
  see,
  type Steps,
  writeYaml,
} from "./page_actions.ts";

function patchWith(value: string): string {
  return `metadata: {type: ${ConfigPatch.type}, id: tint, labels: {${LABEL_CLUSTER}: one}}
spec: {data: "machine: {nodeLabels: {tint: ${value}}}"}`;
}

/** Test steps for the Resources and Changes pages. */
export const RESOURCE_STEPS: Steps = {
  async "a patch is applied, edited, and reverted on its machine"(ui, page) {
    const runsWith = (value: string) =>
      ui.until(
        `the machine is ${value}`,
        () => ui.fleet.machines[0]?.config?.includes(`tint: ${value}`) === true,
      );
    await page.goto("/ui/resources");
    await press(page, "Apply YAML");
    await writeYaml(page, patchWith("red").replace("data", "date"));
    await see(page, '"metadate" is neither metadata nor spec');
    await writeYaml(page, patchWith("red"));
    await press(page, "Preview");
    await confirmPreview(page);
    await runsWith("red");

    // Store the patch as a compressing client does: one Zstandard frame with one raw block.
    const plain = new TextEncoder().encode("machine: {nodeLabels: {tint: red}}");
    const head = [
      0x28,
      0xb5,
      0x2f,
      0xfd,
      0x20,
      plain.length,
      plain.length << 3 | 1,
      plain.length >> 5,
      0,
    ];
    await putResource(ui.state, ConfigPatch, {
      id: "tint",
      labels: { [LABEL_CLUSTER]: "one" },
      spec: { compressedData: Uint8Array.of(...head, ...plain) },
    });
    await page.getByLabel("Filter types").fill("configpatches !machine");
    await rowWith(page, "ConfigPatches").click();
    await page.getByLabel("Filter resources").fill(`${LABEL_CLUSTER}=one red`);
    await rowWith(page, "tint").click();
    match(await block(page, "Document"), /spec: "\*{6}"\s*$/);
    await press(page, "Reveal");
    await see(page, "tint: red");
    const document = await block(page, "Document");
    await press(page, "Edit");
    await writeYaml(page, document.replace("id: tint", "id: other"));
    await see(page, "metadata.id cannot be edited");
    await writeYaml(page, document.replace("tint: red", "tint: blue"));
    await press(page, "Preview");
    await confirmPreview(page);
    await runsWith("blue");

    await press(page, "Changes");
    await rowWith(page, /admin@example.org.*updated/).click();
    match(await block(page, "Diff"), /-.*red.*\n\+.*blue/);
    await assertAccessible(page);
    await press(page, "Undo");
    match(await block(page, "Command"), /ctl rollout undo change\/\d+/);
    await see(page.getByRole("region", { name: "Requested changes" }), /\+.*tint: red/);
    await confirmPreview(page, "Undo");
    await runsWith("red");
    await press(page, "Undo");
    await see(page, "The resource already has its previous content");
    await page.goto(`/ui/machines/${ui.ids[0]}?tab=configuration`);
    await see(page.getByRole("group", { name: "Last diff" }), /\+\s+tint: red/);
    await assertAccessible(page);
  },

  async "a deleted resource with an odd name is restored, and is exported as text"(ui, page) {
    // The server refuses control characters in a new ID, but not in these labels.
    const name = `<script>alert("x")</script>'`;
    const id = `=1+1/?#${name}`;
    const labels = { [ODD]: ODD };

    await page.goto("/ui/resources/machineclasses");
    await press(page, "Create");
    await writeYaml(
      page,
      JSON.stringify({
        metadata: { type: MachineClass.type, id, labels },
        spec: { matchlabels: ["big"] },
      }),
    );
    await press(page, "Preview");
    await confirmPreview(page);
    await rowWith(page, name).click();
    await block(page, "Document");
    const text = await copied(page, "Copy");
    assertNoControlCharacters(text);
    deepStrictEqual(
      readDocuments(text, "the copy").map(({ metadata }) => [metadata.id, metadata.labels]),
      [[id, labels]],
    );
    await press(page, "Delete");
    await confirmPreview(page, "Delete");
    await see(page, "No resources");

    await page.goto("/ui/changes");
    await rowWith(page, name).click();
    const table = await saved(page, () => press(page, "Export CSV"));
    assertNoControlCharacters(table);
    ok(table.includes(`"'=1+1/?#${name.replaceAll('"', '""')}"`), table);
    await press(page, "Undo");
    await confirmPreview(page, "Undo");
    deepStrictEqual({ ...peekResource(ui.state, MachineClass, id)?.metadata.labels }, labels);
    await openTab(page, "Audit log");
    await see(page.getByRole("grid", { name: "Audit log" }), name);
    assertNoControlCharacters(await saved(page, () => press(page, "Export CSV")));
    await assertAccessible(page);
    await page.goto(`/ui/resources/machineclasses?q=${encodeURIComponent(`(${ODD}=`)}`);
    await see(page.getByRole("alert"), "<script>");
  },

  async "a task in progress is listed with its error"(ui, page) {
    await page.goto("/ui/changes?tab=tasks");
    await see(page, "No tasks in progress");
    await putResource(ui.state, OngoingTask, {
      id: "task",
      spec: {
        title: "Upgrading",
        resourceId: "one",
        details: { case: "talosUpgrade", value: { error: ODD } },
      },
    });
    await see(rowWith(page, "failed"), ODD_SHOWN);
  },
};
