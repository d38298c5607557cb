// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

// With BATUTA_UI_PICTURES=FOLDER, this saves its screens in both themes and at two widths.

import { doesNotMatch, match, ok, strictEqual } from "node:assert";
import type { Locator, Page } from "playwright-core";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { assertAccessible } from "../browser.ts";
import { uiTest } from "../harness.ts";
import { button, preview, region, untilReady } from "./page_actions.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";

const PICTURES = Deno.env.get("BATUTA_UI_PICTURES");
const ERROR = "failed to parse kubelet flag: unknown flag: --max-podz";
const PATCH = `batuta ctl apply -f - <<'END'
metadata:
  type: ConfigPatches.omni.sidero.dev
  id: 500-pods
  labels: {omni.sidero.dev/cluster: one, omni.sidero.dev/machine-set: one-workers}
spec:
  data: 'machine: {kubelet: {extraArgs: {max-podz: "200"}}}'
END`;

async function savePictures(page: Page, name: string, subject: Locator): Promise<void> {
  if (PICTURES === undefined) return;
  for (const [width, height] of [[390, 844], [1280, 800]] as const) {
    await page.setViewportSize({ width, height });
    for (const colorScheme of ["dark", "light"] as const) {
      await page.emulateMedia({ colorScheme });
      await subject.scrollIntoViewIfNeeded();
      const path = `${PICTURES}/${name}-${width}-${colorScheme}.png`;
      await page.screenshot({ path, animations: "disabled" });
    }
  }
}

uiTest("a bad patch is reverted from the Fleet page", {
  machines: 3,
  cluster: true,
  secured: true,
}, async (ui, t) => {
  const page = await ui.open("/ui/", { role: "Operator" });
  const [code, output] = await ui.shell(PATCH);
  strictEqual(code, 0, output);
  const findBroken = () => ui.fleet.machines.filter(({ config }) => config?.includes("max-podz"));
  await ui.until("the canary has the patch", () => findBroken().length > 0);
  // Otherwise a rollback would heal the machine before the user reverts the patch.
  await putResource(ui.state, ClusterMaintenance, { id: "one", spec: { pause: {} } });
  const problem = region(page, "Action required").getByText("kubelet keeps exiting");
  await problem.waitFor({ timeout: 180_000 });
  const [broken, another] = findBroken();
  ok(broken && !another);
  const { hostname } = broken.view();
  const headline = `kubelet keeps exiting on ${hostname}`;
  await savePictures(page, "fleet", problem);

  await t.step("a Reader sees the error on the cluster's page, but no patch", async () => {
    const other = await ui.open("/ui/clusters/one", { role: "Reader" });
    await other.getByText(headline).first().waitFor();
    await other.getByText(ERROR).first().waitFor();
    doesNotMatch(await other.locator("body").innerText(), /500-pods|Revert/);
    await other.close();
    if (PICTURES === undefined) return;
    const own = await ui.open("/ui/clusters/one", { role: "Operator" });
    await own.getByText("Last lines of the kubelet log").click();
    await savePictures(own, "cluster", own.getByText(headline).first());
    await own.close();
  });

  await t.step("four clicks lead to a healthy cluster", async () => {
    await problem.click();
    await page.getByText(headline).waitFor();
    await page.getByText(ERROR).waitFor();
    const problems = page.getByRole("list", { name: "Pending operations" });
    const hrefOf = (name: string) =>
      problems.getByRole("link", { name, exact: true }).first().getAttribute("href");
    strictEqual(await hrefOf(hostname), `/ui/machines/${broken.uuid}`);
    strictEqual(await hrefOf("500-pods"), "/ui/clusters/one/config?patch=500-pods");
    await assertAccessible(page);
    await savePictures(page, "machine", button(page, "Undo"));

    await button(page, "Undo").click();
    const effects = region(preview(page), "Expected effects");
    await effects.getByText("max-podz").first().waitFor();
    const text = await effects.innerText();
    match(text, /\b1 machine\b/);
    doesNotMatch(text, /may reboot/i);
    for (const machine of ui.fleet.machines.filter((each) => each !== broken)) {
      doesNotMatch(text, new RegExp(machine.view().hostname));
    }
    await savePictures(page, "preview", effects);

    await button(preview(page), "Undo").click();
    await button(page, "Done").click();
    await page.getByText(headline).waitFor({ state: "detached" });
    await ui.until("no machine has the patch", () => findBroken().length === 0);
    await untilReady(ui, 3);
    strictEqual(peekResource(ui.state, ConfigPatch, "500-pods"), undefined);
    await putResource(ui.state, ClusterMaintenance, { id: "one", spec: {} });
    await page.goto("/ui/");
    await page.getByText("No action required.").waitFor();
  });
});
