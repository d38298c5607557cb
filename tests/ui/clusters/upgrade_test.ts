// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { deepStrictEqual, match, ok } from "node:assert";
import { createResource, peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { assertAccessible } from "../browser.ts";
import { uiTest } from "../harness.ts";
import { button, confirmPreview, region, runInstead } from "./page_actions.ts";

uiTest("a cluster is upgraded in the browser", { machines: 2, cluster: true }, async (ui, t) => {
  await createResource(ui.state, ClusterMaintenance, "one", { spec: { controlPlaneWatch: "0s" } });
  const page = await ui.open("/ui/clusters/one/upgrade");
  const [, worker] = ui.fleet.machines;
  ok(worker);
  const row = (name: RegExp) => page.getByRole("row", { name });
  const talos = region(page, "Upgrading Talos to 1.13.9");
  const blocker = talos.getByRole("list", { name: "Blocker" });
  const versions = () => ui.fleet.machines.map((one) => one.view().version);
  const selectVersion = (name: string, version: string) =>
    page.getByRole("combobox", { name }).selectOption(version);
  const act = async (name: string, verb?: string) => {
    await button(page, name).click();
    await confirmPreview(page, verb);
  };

  await t.step("the plan is shown in its order, paused, and rolled back", async () => {
    await button(page, "Pause").click();
    await page.getByLabel("Reason").press("Enter");
    await confirmPreview(page);
    await selectVersion("Talos", "1.13.9");
    await row(/^talos-.*planned control-planes 1.12.11 → 1.13.9 .*drain and reboot/).waitFor();
    await button(page, "Preview").click();
    match(await runInstead(ui, page, " --dry-run"), /1.12.11 → 1.13.9/);
    await confirmPreview(page, "Start");
    await region(page, "Health gates").getByText("the cluster is paused").waitFor();
    await talos.getByText("0 of 2 machines upgraded").waitFor();
    await blocker.getByText("the cluster is paused").first().waitFor();
    await assertAccessible(page);
    await act("Skip");
    await act("Reboot anyway");
    deepStrictEqual(
      peekResource(ui.state, Cluster, "one")?.metadata.annotations[SETTINGS.rebootAnyway.key],
      "1.13.9",
    );
    await button(talos.getByRole("list", { name: "Progress of each machine" }), "Resume").click();
    await confirmPreview(page);
    await act("Undo", "Undo");
    await page.getByText("is at Talos 1.12.11").waitFor();
    await region(page, "Machines").waitFor();
    await act("Resume");
    deepStrictEqual(versions(), ["v1.12.11", "v1.12.11"]);
  });

  await t.step("Kubernetes is upgraded after its pre-checks, then its manifests", async () => {
    await selectVersion("Kubernetes", "1.35.0");
    await region(page, "Health gates").getByText("passed").waitFor();
    await act("Preview", "Start");
    const kubernetes = region(page, "Upgrading Kubernetes to 1.35.0");
    await kubernetes.getByText("the last step waits for you").waitFor();
    await kubernetes.locator('[aria-current="step"]').getByText("Manifests").waitFor();
    match(worker.config ?? "", /kubelet:v1.35.0/);
    await page.getByText("out of date").waitFor();
    await act("Compare");
    await page.getByText("and Kubernetes 1.35.0").waitFor();
    await page.getByText("bootstrap manifests are up to date").waitFor();
    await kubernetes.waitFor({ state: "detached" });
  });

  await t.step("a Talos version below the version contract is not offered", async () => {
    const older = page.getByRole("option", { name: "1.12.11" });
    await older.waitFor({ state: "attached" });
    await createResource(ui.state, Cluster, "two", {
      spec: { talosVersion: "1.13.9", kubernetesVersion: "1.35.0" },
    });
    await page.goto("/ui/clusters/two/upgrade");
    await page.getByRole("option", { name: /^1\.14\./ }).first().waitFor({ state: "attached" });
    await older.waitFor({ state: "detached" });
  });
});
