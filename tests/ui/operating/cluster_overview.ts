// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { assertAccessible } from "../browser.ts";
import { confirmPreview, openTab, press, saved, see, type Steps } from "./page_actions.ts";

/** Test steps for the Overview tab of a cluster. */
export const OVERVIEW_STEPS: Steps = {
  async "a cluster's overview shows its health and usage, and leads to its node"(ui, page) {
    const name = peekResource(ui.state, MachineStatus, ui.ids[0] ?? "")?.spec.network?.hostname;
    const region = (name: string) => page.getByRole("region", { name, exact: true });
    await page.goto("/ui/clusters/one");
    await see(page, "1 of 1 machines healthy");
    await see(page.getByRole("link", { name: /^Healthy machines/ }), "1 of 1");
    await page.getByRole("link", { name: `etcd database 3 MiB Leader: ${name}` }).waitFor();
    await see(page.getByRole("link", { name: /^Last backup/ }), "Never");
    await see(region("CPU"), /^[\d.]+ of \d+ cores$/);
    await see(region("Memory"), /iB of \d+ GiB$/);
    // Three static pods, two DaemonSets and two replicas of CoreDNS.
    await see(region("Pods"), "7 of 110 pods");
    const chart = page.getByRole("img", { name: /^Pods chart\. Running: .* last 7 pods/ });
    await chart.locator("canvas").waitFor();
    await chart.hover();
    await see(region("Memory"), /^\d\d:\d\d:\d\d$/);
    await page.getByRole("button", { name: "6h" }).press("Enter");
    await page.waitForURL(/period=6h/);
    await region("Versions").getByRole("link", { name: /^Kubernetes 1\./ }).first().waitFor();
    await see(region("Server outage"), "Boots without the server: yes");
    await assertAccessible(page);
    match(await saved(page, () => press(page, "Download kubeconfig")), /current-context: .*one/);
    match(await saved(page, () => press(page, "Download talosconfig")), /cluster: one/);

    for (const label of ["Lock", "Unlock"]) {
      await press(page, "More");
      await page.getByRole("menuitem", { name: label, exact: true }).click();
      await confirmPreview(page, label);
    }
    await see(region("Recent changes").getByRole("listitem").nth(1), /Updated one in Clusters/);

    // A narrower window hides the last columns of the list.
    const viewport = page.viewportSize();
    await page.setViewportSize({ width: 1600, height: 900 });
    await page.getByRole("link", { name: "Clusters" }).first().click();
    const listed = page.getByRole("row", { name: /one.*running.*never/ });
    await listed.getByRole("progressbar", { name: "CPU of one" }).waitFor();
    await listed.getByRole("progressbar", { name: "Memory of one" }).waitFor();
    await assertAccessible(page);
    if (viewport) await page.setViewportSize(viewport);
    await page.goBack();

    await openTab(page, "Control plane");
    await see(page.getByRole("grid", { name: "etcd members" }), `${name} (leader)`);
    await openTab(page, "Overview");
    const nodes = page.getByRole("grid", { name: "Nodes" });
    await nodes.getByRole("progressbar", { name: `CPU of ${name}` }).waitFor();
    await nodes.press("ArrowDown");
    await nodes.press("Enter");
    await page.getByRole("heading", { level: 1, name: name ?? "" }).waitFor();
  },

  async "the palette downloads a cluster's client configurations"(_, page) {
    await page.goto("/ui/machines");
    await page.getByRole("grid").waitFor();
    const files = { kubeconfig: /current-context: .*one/, talosconfig: /cluster: one/ };
    for (const [file, content] of Object.entries(files)) {
      await page.keyboard.press("Control+k");
      await page.getByRole("combobox", { name: "Search and commands" }).fill(`${file} one`);
      const entry = page.getByRole("option", { name: `Get the ${file} of one` });
      match(await saved(page, () => entry.click()), content);
    }
  },
};
