// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test steps for labels, channels, versions, drains and the doctor. @module */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { peekResource, replaceResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { releaseDelayOf } from "../../../resources/release/channel.ts";
import { button, choose, confirmPreview, preview, region } from "../clusters/page_actions.ts";
import { fill, go } from "../setup/page_actions.ts";
import { type Fixture, inspect, setPause } from "./fixture.ts";

/** Sets labels and release channels, of one cluster and in bulk. */
export async function settingSteps({ ui, page, t }: Fixture): Promise<void> {
  const metadataOf = (id: string) => peekResource(ui.state, Cluster, id)?.metadata;
  const labelsOf = (id: string) => ({ ...metadataOf(id)?.labels });
  await t.step("clusters are labelled in bulk, and filtered by whole values", async () => {
    await go(page, "/clusters");
    await page.getByText("2 clusters").waitFor();
    await page.getByLabel("Select all").check();
    await button(page, "Edit labels").click();
    await fill(page, { "Labels to set": 'env = prod-test; note="<b>a</b>"' });
    await button(page, "Preview").click();
    await button(preview(page), "Apply").waitFor();
    await inspect(page, "labels-preview");
    await confirmPreview(page);
    for (const id of ["one", "two"]) {
      deepStrictEqual(labelsOf(id), { env: "prod-test", note: "<b>a</b>" });
    }
    const link = page.getByRole("link", { name: "one", exact: true });
    strictEqual(await link.getAttribute("href"), "/ui/clusters/one");
    await link.click();
    await region(page, "Labels").getByText("note=<b>a</b>").waitFor();
    await button(page, "Edit labels").click();
    await fill(page, { "Labels to set": "env=prod, site=north" });
    await page.getByLabel("Remove note").check();
    await inspect(page, "labels-form");
    await button(page, "Preview").click();
    await confirmPreview(page);
    deepStrictEqual(labelsOf("one"), { env: "prod", site: "north" });
    await go(page, "/clusters?q=env%3Dprod");
    await page.getByText("1 of 2 clusters").waitFor();
    await page.getByRole("row", { name: /one.*site=north/ }).waitFor();
  });
  await t.step("a release channel is set, and removed in bulk", async () => {
    await go(page, "/clusters/one");
    await button(page, "Release channel").click();
    await page.getByLabel("Channel", { exact: true }).selectOption("patch");
    await fill(page, { Delay: "soon" });
    ok(await button(page, "Preview").isDisabled());
    await fill(page, { Delay: " 30 D" });
    await inspect(page, "channel-form");
    await button(page, "Preview").click();
    await confirmPreview(page);
    strictEqual(releaseDelayOf(metadataOf("one") ?? { annotations: {} }), 30 * 86_400_000);
    await region(page, "Versions").getByText("Release channel: patch, after 30d").waitFor();
    await region(page, "Labels").scrollIntoViewIfNeeded();
    await inspect(page, "overview");
    await go(page, "/clusters?selected=one,two");
    await button(page, "Release channel").click();
    await page.getByLabel("Channel", { exact: true }).selectOption("");
    await button(page, "Preview").click();
    await preview(page).getByText("two: it already has these values").waitFor();
    await confirmPreview(page);
    strictEqual(releaseDelayOf(metadataOf("one") ?? { annotations: {} }), undefined);
  });
}

/** Cordons and drains a worker, and cancels a reboot that waits for it. */
export async function drainSteps({ ui, page, cluster, t }: Fixture): Promise<void> {
  const [, worker, other] = ui.fleet.machines;
  ok(worker && other);
  const cordoned = () =>
    cluster.nodes.list().filter((node) => node.unschedulable).map(({ spec }) => spec.name);
  const badge = (word: string) => page.locator(".page-title").getByText(word, { exact: true });
  await t.step("a node is cordoned and uncordoned", async () => {
    await go(page, `/machines/${worker.uuid}`);
    await badge("ready").waitFor();
    await choose(page, "Cordon");
    await confirmPreview(page, "Cordon");
    deepStrictEqual(cordoned(), [await page.getByRole("heading", { level: 1 }).innerText()]);
    await badge("cordoned").waitFor();
    await choose(page, "Uncordon");
    await confirmPreview(page, "Uncordon");
    deepStrictEqual(cordoned(), []);
    await badge("ready").waitFor();
  });
  await t.step(
    "a drain overrides a pause, and a reboot that waits for it is cancelled",
    async () => {
      cluster.pods.deploy({ namespace: "shop", name: "web", replicas: 4 });
      const name = await page.getByRole("heading", { level: 1 }).innerText();
      const pods = () =>
        cluster.pods.list().filter((pod) => pod.namespace === "shop" && pod.node === name);
      ok(pods().length > 0);
      await setPause(ui, true);
      await choose(page, "Drain");
      await button(page, "Preview without waiting").click();
      await preview(page).getByText("its pods are evicted").waitFor();
      await inspect(page, "drain-preview");
      await confirmPreview(page, "Drain");
      await badge("drained").waitFor();
      deepStrictEqual([cordoned(), pods()], [[name], []]);
      await setPause(ui, false);

      const boot = other.bootId;
      await go(page, `/machines/${other.uuid}`);
      await badge("ready").waitFor();
      await button(page, "Reboot").click();
      await confirmPreview(page, "Reboot");
      await go(page, "/machines");
      await page.getByRole("gridcell", { name: /^the cluster.s disruption budget/ }).waitFor();
      await inspect(page, "machines");
      await go(page, `/machines/${other.uuid}`);
      await choose(page, "Cancel reboot");
      await confirmPreview(page);
      await ui.until(
        "the request is gone",
        () => peekResource(ui.state, DisruptionRequest, other.uuid) === undefined,
      );
      await go(page, "/machines?q=drained");
      await page.getByText("1 of 3 machines").waitFor();
      await go(page, `/machines/${worker.uuid}`);
      await choose(page, "Uncordon");
      await confirmPreview(page, "Uncordon");
      await badge("ready").waitFor();
      deepStrictEqual([cordoned(), other.bootId], [[], boot]);
    },
  );
}

/** Reads the doctor's findings, and the versions during an upgrade. */
export async function statusSteps({ ui, page, t }: Fixture): Promise<void> {
  await t.step("a finding of the doctor disappears when it is fixed", async () => {
    await go(page, "/doctor");
    const finding = page.getByRole("listitem").filter({
      hasText:
        /Cluster two: it has no deletion protection.*cluster set two --deletion-protection on/,
    });
    await finding.waitFor();
    await inspect(page, "doctor");
    await finding.getByRole("link", { name: "two", exact: true }).click();
    await choose(page, "Turn on deletion protection");
    await confirmPreview(page, "Turn on");
    await page.goBack();
    await region(page, "Findings").waitFor();
    strictEqual(await finding.count(), 0);
  });
  await t.step("the running version is shown beside the target, and no cell is cut", async () => {
    await setPause(ui, true);
    await retryOnConflict(async () => {
      const stored = peekResource(ui.state, Cluster, "one");
      ok(stored);
      const spec = { ...stored.spec, talosVersion: "1.13.9" };
      await replaceResource(ui.state, Cluster, stored, { spec });
    });
    await go(page, "/clusters/one");
    await page.getByText("Talos 1.12.11 → 1.13.9 · Kubernetes 1.34.1").waitFor();
    await go(page, "/clusters?selected=one");
    await page.getByRole("row", { name: /one paused .*1\.12\.11 → 1\.13\.9/ }).waitFor();
    await inspect(page, "clusters");
    const cut = await page.evaluate(`[...document.querySelectorAll("[role=gridcell]")]
      .filter((cell) => cell.scrollWidth > cell.clientWidth).map((cell) => cell.textContent)`);
    deepStrictEqual(cut, []);
  });
  await t.step("a cluster's charts outlast a restart", async () => {
    await go(page, "/clusters/one?period=7d");
    const chart = region(page, "Memory").getByRole("img");
    await chart.waitFor();
    await go(page, "/doctor");
    // Without machines, the chart can only show saved samples.
    await ui.restart(() => Promise.all(ui.fleet.machines.map((machine) => machine.powerOff())));
    await page.goto("/ui/clusters/one?period=7d");
    match(await chart.getAttribute("aria-label") ?? "", /iB/);
  });
}
