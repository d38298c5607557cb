// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test steps for a git source, against the real `git http-backend`. @module */

import { deepStrictEqual, doesNotMatch, strictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { enrol } from "../../../access/accounts/testing.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { peekResource, replaceResource } from "../../../lib/cosi/typed.ts";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../../adapters/git/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { assertAccessible } from "../browser.ts";
import { button, choose, confirmPreview, preview, region } from "../clusters/page_actions.ts";
import type { Ui } from "../harness.ts";
import { fill, go } from "./page_actions.ts";

const FILES = {
  "<b>a.yaml":
    "metadata: {type: MachineClasses.omni.sidero.dev, id: gpu}\nspec: {matchlabels: [gpu]}\n",
  "shop.yaml": "kind: Cluster\nname: shop\ntalos: {version: v1.12.11}\n" +
    "kubernetes: {version: v1.34.1}\n---\nkind: ControlPlane\nmachineClass: {name: gpu, size: 1}\n",
};

function editClass({ state }: Ui, label: string): Promise<void> {
  return retryOnConflict(async () => {
    const stored = peekResource(state, MachineClass, "gpu");
    if (stored) {
      await replaceResource(state, MachineClass, stored, { spec: { matchLabels: [label] } });
    }
  });
}

/** Adds a source, and removes it again. */
export async function gitSourceSteps(ui: Ui, page: Page, t: Deno.TestContext): Promise<void> {
  await using repository = await createRepository();
  await using git = await serveHttps(repository);
  const selectors = () => peekResource(ui.state, MachineClass, "gpu")?.spec.matchLabels;
  await t.step("a git source is added, and marks its cluster", async () => {
    const commit = await repository.commit(FILES);
    await enrol(ui.state, "gitops", "Operator");
    await go(page, "/sources");
    await button(page, "Add a git source").first().click();
    await fill(page, {
      ...{ "Repository URL": git.remote.url, Name: "fleet", Account: "gitops" },
      ...{
        "Token or password": GIT_PASSWORD,
        "CA certificates": git.remote.ca,
        "Poll interval": "1h",
      },
    });
    await page.getByLabel("with a webhook").check();
    await assertAccessible(page);
    await button(page, "Preview").click();
    doesNotMatch(await preview(page).innerText(), new RegExp(GIT_PASSWORD));
    await confirmPreview(page, "Add", undefined, () => page.getByLabel("Webhook secret").waitFor());
    await region(page, "Repository").getByText(commit.slice(0, 12)).nth(1).waitFor();
    await page.getByText("<b>a.yaml").waitFor();
    await page.getByRole("link", { name: "shop" }).click();
    await page.getByRole("link", { name: "View the source" }).click();
  });
  await t.step("an edited source keeps its token", async () => {
    await button(page, "Edit").click();
    await fill(page, { "Poll interval": "2h" });
    await page.keyboard.press("Enter");
    await confirmPreview(page);
    await region(page, "Repository").getByText("2h", { exact: true }).waitFor();
    await ui.until(
      "the commit is fetched and applied again",
      () => Boolean(peekResource(ui.state, GitSourceStatus, "fleet")?.spec.appliedCommit),
    );
  });
  await t.step("a suspended source shows drift, and corrects it when resumed", async () => {
    await button(page, "Suspend").click();
    await confirmPreview(page, "Suspend");
    await editClass(ui, "edited");
    await button(page, "Check now").click();
    await region(page, "Changes that are not applied").getByText("- edited").waitFor();
    await assertAccessible(page);
    deepStrictEqual(selectors(), ["edited"]);
    await button(page, "Resume").click();
    await confirmPreview(page, "Resume");
    await region(page, "Corrected drift").getByText("- edited").waitFor();
    deepStrictEqual(selectors(), ["gpu"]);
  });
  await t.step(
    "a commit that deletes a cluster is confirmed, and the source is removed",
    async () => {
      await repository.commit({ "shop.yaml": null });
      await button(page, "Sync now").click();
      await page.getByText("shop: Deletes the cluster.").waitFor();
      strictEqual(peekResource(ui.state, Cluster, "shop")?.metadata.phase, "running");
      await button(page, "Review and apply").click();
      await confirmPreview(page, "Apply", "fleet");
      await ui.until("the cluster is deleted", () => !peekResource(ui.state, Cluster, "shop"));
      await go(page, "/sources");
      await page.getByRole("row", { name: /fleet/ }).click();
      await choose(page, "Remove");
      await confirmPreview(page, "Remove");
      await page.getByText("No git sources yet").waitFor();
      deepStrictEqual(selectors(), ["gpu"]);
    },
  );
  await t.step("the class that the source left is edited and deleted", async () => {
    await go(page, "/classes");
    await button(region(page, "gpu"), "Edit").click();
    await fill(page, { Selectors: "gpu\n!spare" });
    await button(page, "Preview").click();
    await confirmPreview(page);
    deepStrictEqual(selectors(), ["gpu", "!spare"]);
    await button(region(page, "gpu"), "Delete").click();
    await confirmPreview(page, "Delete");
    await region(page, "gpu").waitFor({ state: "detached" });
  });
}
