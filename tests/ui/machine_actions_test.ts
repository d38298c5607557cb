// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

/** Runs each machine action in the browser and checks its effect on emulated machines. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { RunRequestSchema } from "../../proto/gen/batuta/change_set_pb.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ANNOTATION_MACHINE_LOCKED } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineLabel } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { untilInventoried } from "../support/emulated_cluster.ts";
import { runCluster, type Ui, uiTest } from "./harness.ts";

/** The flags and the length before a gRPC message. */
const FRAME_HEADER_BYTES = 5;

function button(page: Page, name: string) {
  return page.getByRole("dialog").last().getByRole("button", { name, exact: true });
}

/** Waits until the machines all match the filter, selects them and chooses an action. */
async function choose(
  page: Page,
  action: string,
  machines: readonly EmulatedMachine[],
  filter = "",
): Promise<void> {
  await page.getByRole("link", { name: "Machines", exact: true }).click();
  await page.getByRole("heading", { name: "Machines" }).waitFor();
  await page.getByLabel("Filter machines").fill(`id:${machines.map(({ uuid }) => uuid)} ${filter}`);
  await page.getByText(`${machines.length} of 4 machines`).waitFor();
  await page.getByLabel("Select all").check();
  await page.keyboard.press(".");
  await page.getByRole("option").getByText(action, { exact: true }).click();
}

async function apply(page: Page, verb: string, { losesData = false } = {}): Promise<void> {
  if (losesData) {
    const label = await page.getByText(/^Type .* to confirm$/).innerText();
    ok(await button(page, verb).isDisabled());
    await page.getByLabel(label).fill(label.split(" ")[1] ?? "");
  }
  await button(page, verb).click();
  await button(page, "Done").click();
}

/** Runs the command of the preview as it is copied, instead of applying. */
async function runCopied(ui: Ui, page: Page): Promise<string> {
  await page.evaluate(`navigator.clipboard.writeText("")`);
  await button(page, "Copy").click();
  let command = "";
  await ui.until(
    "it is copied",
    async () => (command = await page.evaluate("navigator.clipboard.readText()")) !== "",
  );
  const [code, output] = await ui.shell(command);
  strictEqual(code, 0, output);
  await button(page, "Cancel").click();
  return command;
}

uiTest("machines join, are managed, and are removed", {}, async (ui, t) => {
  const page = await ui.open("/ui/");
  await page.getByText("No machine has connected yet").waitFor();
  const { machines, machines: [plane, worker, third, spare] } = ui.boot({ count: 4 });
  ok(plane && worker && third && spare);
  await page.getByRole("button", { name: "maintenance 4" }).waitFor();
  for (const { uuid } of machines) await untilInventoried(ui.state, uuid);
  await runCluster(ui.state, [plane.uuid, worker.uuid]);
  const nodeOf = ({ uuid }: EmulatedMachine) =>
    peekResource(ui.state, MachineSetNode, uuid)?.metadata;
  const isLocked = () => ANNOTATION_MACHINE_LOCKED in (nodeOf(worker)?.annotations ?? {});
  await t.step("add to a cluster, except machines that are already in one", async () => {
    await choose(page, "Add to cluster", [worker, third]);
    await button(page, "Preview").click();
    await page.getByText('it is in cluster "one"').waitFor();
    await apply(page, "Add to cluster");
    await ui.until("it is configured", () => third.config !== undefined);
  });
  await t.step("skip, with a refusal before and one after the preview; resume", async () => {
    await choose(page, "Skip", [plane, worker, third], "ready");
    await page.getByText("no rollout goes on without a control plane").waitFor();
    await page.route("**/Run", (route) => {
      const message = route.request().postDataBuffer()?.subarray(FRAME_HEADER_BYTES);
      const { operation, dryRun } = fromBinary(RunRequestSchema, message ?? new Uint8Array());
      const isThird = operation.case === "rollout" && operation.value.target === third.uuid;
      return isThird && !dryRun ? route.abort() : route.continue();
    });
    await button(page, "Skip").click();
    await page.getByText("1 of 2 applied").waitFor();
    await page.getByRole("region", { name: "No response" }).waitFor();
    await page.unrouteAll();
    await button(page, "Back").click();
    ok(isLocked());
    await choose(page, "Resume", [worker], "locked");
    await apply(page, "Resume");
    ok(!isLocked());
  });
  await t.step("reboot, although the cluster is paused", async () => {
    await putResource(ui.state, ClusterMaintenance, { id: "one", spec: { pause: {} } });
    const before = [worker.bootId, third.bootId];
    await choose(page, "Reboot", [worker, third]);
    await button(page, "Preview without waiting").click();
    await apply(page, "Reboot");
    await putResource(ui.state, ClusterMaintenance, { id: "one", spec: {} });
    await ui.until(
      "both have booted",
      () => worker.bootId !== before[0] && third.bootId !== before[1],
    );
  });
  await t.step("shut down, remove from the cluster and release", async () => {
    await choose(page, "Shut down", [worker], "ready");
    await apply(page, "Shut down");
    await ui.until("it is off", () => worker.view().stage === "off");
    await choose(page, "Remove from cluster", [worker]);
    await apply(page, "Remove from cluster", { losesData: true });
    await choose(page, "Release", [worker], "!running");
    await apply(page, "Release", { losesData: true });
  });
  // The server waits 30 s for the released machine to wipe itself; the next steps run meanwhile.
  await t.step(
    "a stale preview is refreshed",
    () => labelMeanwhile(ui, page, third),
  );
  await t.step(
    "user text is escaped on the page, in a command and in a file",
    () => labelAwkwardly(ui, page, spare),
  );
  await t.step("replace, and wipe by the command", async () => {
    await choose(page, "Replace", [third], "ready");
    await page.getByLabel("New machine").selectOption(spare.uuid);
    await button(page, "Preview").click();
    await apply(page, "Replace", { losesData: true });
    await ui.until("the replacement is done", () => !!spare.config && !third.config);
    await choose(page, "Remove from cluster", [spare], "ready");
    await runCopied(ui, page);
    await ui.until(
      "it is wiped",
      () => !spare.config,
    );
  });
  await t.step("wipe a disk of a free machine", async () => {
    await choose(page, "Wipe disks", [third], "maintenance");
    await page.getByRole("dialog").getByRole("checkbox").last().check();
    await button(page, "Preview").click();
    const wipes = () => [...third.calls].filter(([name]) => /Wipe|Reset/.test(name)).join();
    const before = wipes();
    await apply(page, "Wipe disks", { losesData: true });
    ok(wipes() !== before);
  });
  await t.step("remove", async () => {
    await ui.until("it has left", () => nodeOf(worker) === undefined);
    await choose(page, "Remove from server", [worker], 'cluster:""');
    await apply(page, "Remove from server");
    await page.getByText("0 of 3 machines").waitFor();
    await ui.until(
      "its link is deleted",
      () => peekResource(ui.state, Link, worker.uuid) === undefined,
    );
  });
  await t.step("the page reconnects after a server restart", () => restart(ui, page, plane));
});

function setLabels(
  ui: Ui,
  { uuid: id }: EmulatedMachine,
  labels: Record<string, string>,
): Promise<void> {
  return putResource(ui.state, MachineLabel, { id, spec: {}, labels });
}

function labelsOf(ui: Ui, { uuid }: EmulatedMachine): object {
  return { ...peekResource(ui.state, MachineLabel, uuid)?.metadata.labels };
}

async function labelMeanwhile(ui: Ui, page: Page, machine: EmulatedMachine): Promise<void> {
  await setLabels(ui, machine, { old: "" });
  await choose(page, "Label", [machine], "label:old");
  await page.getByLabel("Labels to set").fill("site = north");
  await page.getByLabel("Remove old").check();
  await button(page, "Preview").click();
  await button(page, "Apply").waitFor();
  await setLabels(ui, machine, { old: "", theirs: "1" });
  await button(page, "Apply").click();
  await page.getByText("the state changed after the preview").waitFor();
  deepStrictEqual(labelsOf(ui, machine), { old: "", theirs: "1" });
  await apply(page, "Apply");
  deepStrictEqual(labelsOf(ui, machine), { site: "north", theirs: "1" });
}

async function labelAwkwardly(ui: Ui, page: Page, machine: EmulatedMachine): Promise<void> {
  const note = `=1+1 <script>"'$HOME\nEOF\n\x1b[2J\u202egpj`;
  const shown = `=1+1 <script>"'$HOME\\nEOF\\n\\u001b[2J\\u202egpj`;
  await setLabels(ui, machine, { note });
  await choose(page, "Label", [machine], "label:note");
  await page.getByLabel("Labels to set").fill("gpu");
  await button(page, "Preview").click();
  doesNotMatch(await runCopied(ui, page), /[^\n -~]/);
  deepStrictEqual(labelsOf(ui, machine), { note, gpu: "" });
  strictEqual(await page.getByLabel("Labels to set").inputValue(), "gpu");
  await page.keyboard.press("Escape");
  await page.getByRole("button", { name: "Columns" }).click();
  await page.getByLabel("note").check();
  await page.keyboard.press("Escape");
  await page.getByRole("gridcell", { name: shown }).click();
  await page.getByText(`note=${shown}`).waitFor();
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "Export" }).click(),
  ]);
  const [head = "", line, ...rest] = (await Deno.readTextFile(await file.path())).split("\r\n");
  match(head, /,"note"$/);
  ok(line?.endsWith(`,"'${shown.replace('"', '""')}"`), line ?? "");
  deepStrictEqual(rest, [""]);
}

async function restart(ui: Ui, page: Page, machine: EmulatedMachine): Promise<void> {
  await page.getByLabel("Filter machines").fill(machine.uuid);
  await page.getByLabel("Select all").check();
  await page.getByRole("gridcell", { name: "control plane" }).click();
  await page.getByRole("link", { name: "Logs" }).waitFor();
  const label = page.getByRole("button", { name: "Label" });
  await ui.restart(async () => {
    await page.getByText("Not connected since").waitFor();
    ok(await label.isDisabled());
    strictEqual(await page.getByRole("row", { selected: true }).count(), 1);
  });
  await setLabels(ui, machine, { after: "restart" });
  await page.getByText("after=restart").waitFor();
  ok(await label.isEnabled());
}
