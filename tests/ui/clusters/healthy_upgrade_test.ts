// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { deepStrictEqual, ok } from "node:assert/strict";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { peekResource, replaceResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { setPause } from "../controls/fixture.ts";
import { uiTest } from "../harness.ts";
import { region } from "./page_actions.ts";

/** Records each count of ready machines, and each alert, that the page shows. */
const RECORD = `globalThis.seen = new Set();
  new MutationObserver(() => {
    seen.add(/Ready in clusters\\s*(\\d) of/.exec(document.body.textContent)?.[1]);
    for (const badge of document.querySelectorAll(".needs .attention")) {
      seen.add(badge.parentElement.textContent);
    }
  }).observe(document.body, { subtree: true, childList: true, characterData: true })`;

uiTest("a healthy upgrade raises no alert on the Fleet page", {
  machines: 3,
  cluster: true,
}, async (ui) => {
  await setPause(ui, false);
  const page = await ui.open("/ui/");
  await page.getByText("3 of 3", { exact: true }).waitFor();
  await page.evaluate(RECORD);
  await retryOnConflict(async () => {
    const stored = peekResource(ui.state, Cluster, "one");
    ok(stored);
    const spec = { ...stored.spec, talosVersion: "1.13.9", kubernetesVersion: "1.35.0" };
    await replaceResource(ui.state, Cluster, stored, { spec });
  });
  await region(page, "Action required").getByText(
    /Upgrading Kubernetes.*Upgrading Talos|Upgrading Talos.*Upgrading Kubernetes/,
  ).waitFor();
  await page.getByText("upgrading Talos", { exact: true }).waitFor();
  await page.getByText("upgrading Kubernetes", { exact: true }).waitFor({ timeout: 300_000 });
  ok(ui.fleet.machines.every((machine) => machine.view().version === "v1.13.9"));
  deepStrictEqual(await page.evaluate("[...seen].sort()"), ["2", "3"]);
});
