// SPDX-License-Identifier: AGPL-3.0-or-later

/** The browser test step in which a patch breaks a kubelet. @module */

import { doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { inspect } from "../controls/fixture.ts";
import type { Ui } from "../harness.ts";
import { go } from "../setup/page_actions.ts";
import { button, preview, region, untilReady } from "./page_actions.ts";

/** The part of a phone's screen that its browser leaves to the page. */
const PHONE = { width: 390, height: 700 };
const ERROR = 'failed to parse kubelet flag: invalid argument "too-many"';
const PATCH = `batuta ctl apply -f - <<'END'
metadata:
  type: ConfigPatches.omni.sidero.dev
  id: 500-pods
  labels: {omni.sidero.dev/cluster: one, omni.sidero.dev/machine-set: one-workers}
spec:
  data: 'machine: {kubelet: {extraArgs: {max-pods: too-many}}}'
END`;

/** Follows the failure from the Fleet page to its undo, as an Operator. */
export async function undoBadPatch(ui: Ui, page: Page): Promise<void> {
  await go(page, "/");
  const [code, output] = await ui.shell(PATCH);
  strictEqual(code, 0, output);
  const findBroken = () => ui.fleet.machines.filter(({ config }) => config?.includes("too-many"));
  await ui.until("the canary has the patch", () => findBroken().length > 0);
  // Otherwise a rollback would heal the machine before the user reverts the patch.
  await putResource(ui.state, ClusterMaintenance, { id: "one", spec: { pause: {} } });
  const problem = region(page, "Action required").getByText("kubelet keeps exiting");
  await problem.waitFor({ timeout: 180_000 });
  const [broken, another] = findBroken();
  ok(broken && !another);
  const { hostname } = broken.view();
  const headline = `kubelet keeps exiting on ${hostname}`;
  await inspect(page, "failure-fleet");

  await go(page, "/clusters/one");
  await page.getByText(/^Patch \S*pods has failed on/).waitFor();
  const undo = button(page.getByRole("list", { name: "Remedies" }), "Undo");
  await undo.waitFor();
  await inspect(page, "failure-cluster");
  await page.setViewportSize(PHONE);
  const box = await undo.boundingBox();
  ok(box && box.y + box.height <= PHONE.height, `Undo is at ${box?.y} px on a phone`);

  const reader = await ui.open("/ui/clusters/one", { role: "Reader" });
  await reader.getByText(headline).first().waitFor();
  await reader.getByText(ERROR).first().waitFor();
  doesNotMatch(await reader.locator("body").innerText(), /500-pods|Revert|operator@/);
  strictEqual(await button(reader, "Undo").count(), 0);
  await reader.close();

  await go(page, "/");
  await problem.click();
  await page.getByText(headline).waitFor();
  await page.getByText(ERROR).waitFor();
  const problems = page.getByRole("list", { name: "Pending operations" });
  const hrefOf = (name: string) =>
    problems.getByRole("link", { name, exact: true }).first().getAttribute("href");
  strictEqual(await hrefOf(hostname), `/ui/machines/${broken.uuid}`);
  strictEqual(await hrefOf("500-pods"), "/ui/clusters/one/config?patch=500-pods");
  await page.getByText("Last lines of the kubelet log").click();
  await inspect(page, "failure-machine");

  await button(page, "Undo").click();
  const effects = region(preview(page), "Expected effects");
  await effects.getByText("too-many").first().waitFor();
  const text = await effects.innerText();
  match(text, /\b1 machine\b/);
  doesNotMatch(text, /may reboot/i);
  for (const machine of ui.fleet.machines.filter((each) => each !== broken)) {
    doesNotMatch(text, new RegExp(machine.view().hostname));
  }
  await button(preview(page), "Undo").click();
  await button(page, "Done").click();
  await page.getByText(headline).waitFor({ state: "detached" });
  await ui.until("no machine has the patch", () => findBroken().length === 0);
  await untilReady(ui, 3);
  strictEqual(peekResource(ui.state, ConfigPatch, "500-pods"), undefined);
  await putResource(ui.state, ClusterMaintenance, { id: "one", spec: {} });
  await go(page, "/");
  await page.getByText("No action required.").waitFor();
}
