// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test steps that adopt an emulated self-managed cluster with the page's commands. @module */

import { deepStrictEqual, doesNotMatch, strictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { createResource, peekResource } from "../../../lib/cosi/typed.ts";
import { paceAt } from "../../../lab/machine_core.ts";
import { startStandaloneCluster } from "../../../lab/standalone.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { assertAccessible } from "../browser.ts";
import { button, confirmPreview, preview, region } from "../clusters/page_actions.ts";
import type { Ui } from "../harness.ts";
import { codeOf, fill, go } from "./page_actions.ts";

/** Aborts one adoption, and finishes a second one. */
export async function adoptionSteps(ui: Ui, page: Page, t: Deno.TestContext): Promise<void> {
  await using site = await startStandaloneCluster({ pace: paceAt(100) });
  const [node] = site.machines;
  const bootId = node?.bootId;
  const card = region(page, "Import of old");
  const run = async (name: string): Promise<void> => {
    const file = `cat >talosconfig <<'EOF'\n${site.talosconfig}\nEOF`;
    const [code, output] = await ui.shell(`${file}\n${await codeOf(page, name)}`);
    strictEqual(code, 0, output);
  };
  await t.step("an adoption is followed and aborted, and the cluster keeps running", async () => {
    await go(page, "/adopt");
    await fill(page, {
      "Cluster name": " old ",
      "Node addresses": `${site.addresses.join("; ")},`,
    });
    await run("Adoption command");
    await card.getByText("Ready to unlock", { exact: true }).waitFor();
    await button(card, "Abort import").click();
    await confirmPreview(page, "Abort import", undefined, async () => {
      await ui.until("the cluster is removed", () => !peekResource(ui.state, Cluster, "old"));
      await run("Command that restores the nodes");
    });
    doesNotMatch(node?.config ?? "", /SideroLinkConfig/);
    deepStrictEqual([node?.bootId, node?.view().isReady], [bootId, true]);
  });
  await t.step("an import shows its differences, and is unlocked with them", async () => {
    await run("Adoption command");
    await createResource(ui.state, ConfigPatch, "900-old-rack", {
      labels: { [LABEL_CLUSTER]: "old" },
      spec: { data: "machine: {nodeLabels: {rack: west}}" },
    });
    await card.getByText("Unlocking would change running machines").waitFor();
    await card.getByText("Configuration diff of").click();
    await card.getByText("rack: west").waitFor();
    await assertAccessible(page);
    doesNotMatch(node?.config ?? "", /rack: west/);
    await button(card, "Unlock").click();
    await preview(page).getByText("--accept-changes").waitFor();
    await confirmPreview(page, "Unlock");
    await region(page, "Adopted clusters").getByRole("link", { name: "old" }).waitFor();
    await ui.until("the node has the patch", () => /rack: west/.test(node?.config ?? ""));
    strictEqual(node?.bootId, bootId);
  });
}
