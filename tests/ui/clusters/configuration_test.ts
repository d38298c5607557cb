// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { doesNotMatch, match, ok, strictEqual } from "node:assert";
import { peekResource, replaceResource } from "../../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import { KernelArgs } from "../../../resources/talos/kernel_args.ts";
import { assertAccessible } from "../browser.ts";
import { uiTest } from "../harness.ts";
import { SETUP_LAB, setupSteps } from "../setup/steps.ts";
import { button, confirmPreview, ODD_TEXT, preview, region, tabTo } from "./page_actions.ts";

const ID = "500-one-rack-labels";

uiTest("clusters are set up and patched in the browser", SETUP_LAB, async (ui, t) => {
  await setupSteps(ui, t);
  const page = await ui.open("/ui/clusters/one/config", { role: "Operator" });
  const { keyboard } = page;
  const editor = page.getByRole("textbox", { name: "Patch", exact: true });
  const problems = page.getByRole("status", { name: "Problems of Patch" });
  const [controlPlane, worker] = ui.fleet.machines;
  const stored = () => peekResource(ui.state, ConfigPatch, ID);
  const write = async (text: string) => {
    await editor.press("Control+a");
    await keyboard.insertText(text);
  };

  await t.step(
    "the editor validates, completes, shows field help, and does not trap the focus",
    async () => {
      await button(page, "New patch").first().click();
      await page.getByLabel("Name").fill(" rack labels");
      await page.getByLabel("Applies to").selectOption({ label: "Set one-workers" });
      await page.getByLabel("Description").fill(ODD_TEXT);
      await editor.waitFor();
      await tabTo(button(page, "Preview"));
      await write("machine:\n  sysctl: {}");
      await problems.getByText(/Line 2: .*did you mean "sysctls"/).waitFor();
      await assertAccessible(page);
      await write("machine:\n  ");
      await keyboard.type("nodeL");
      await page.getByRole("option", { name: /nodeLabels/ }).click();
      await keyboard.type("rack: west");
      await page.getByRole("group", { name: `From ${ID}` }).getByText("rack: west").waitFor();
      await editor.getByText("nodeLabels").hover();
      await page.getByText("merged key by key").waitFor();
      await keyboard.press("Escape");
      await tabTo(button(page, "Preview"));
    },
  );

  await t.step(
    "the preview changes nothing, and the patch is applied only to its scope",
    async () => {
      await editor.press("Control+Enter");
      await region(preview(page), "Expected effects").getByText("rack: west").first().waitFor();
      strictEqual(stored(), undefined);
      doesNotMatch(worker?.config ?? "", /rack: /);
      await confirmPreview(page);
      strictEqual(stored()?.spec.data, "machine:\n  nodeLabels:\n    rack: west");
      await ui.until("the worker has the patch", () => /rack: west/.test(worker?.config ?? ""));
      doesNotMatch(controlPlane?.config ?? "", /rack: west/);
      const list = page.getByRole("navigation", { name: "Patches" });
      await list.getByText("<b>it's</b>").waitFor();
      await page.getByLabel("Search patches").fill("WEST");
      await list.getByText("rack: west").waitFor();
      await page.getByLabel("Search patches").fill("");
    },
  );

  await t.step("a draft survives a reload, and its secrets do not", async () => {
    await write(
      "apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: a.example\npassword: s3cr3t\n",
    );
    await button(page, "Discard draft").waitFor();
    doesNotMatch(
      await page.evaluate<string>("JSON.stringify([sessionStorage, localStorage])"),
      /s3cr3t/,
    );
    await page.reload();
    await problems.getByText(/Line 4: Drafts do not store secrets/).waitFor();
    match(await editor.innerText(), /a\.example/);
    await write("machine: {registries: {config: {a.example: {auth: {password: '******'}}}}}");
    await button(page, "Preview").click();
    await preview(page).getByText("is a placeholder for a secret").waitFor();
    await button(page, "Cancel").click();
    await button(page, "Discard draft").click();
    await editor.getByText("west").waitFor();
  });

  await t.step("another user's edit is shown at once, and both can be kept", async () => {
    const before = stored();
    ok(before);
    await write(before.spec.data.replace("west", "east"));
    await replaceResource(ui.state, ConfigPatch, before, {
      spec: { data: `# theirs\n${before.spec.data}` },
    });
    await page.getByText("Changed while you were editing").waitFor();
    ok(await button(page, "Preview").isDisabled());
    await button(page, "Keep both").click();
    await button(page, "Preview").click();
    await confirmPreview(page);
    match(stored()?.spec.data ?? "", /^# theirs.*east/s);
    await ui.until("the worker has the patch", () => /rack: east/.test(worker?.config ?? ""));
  });

  await t.step("a risky patch is applied only with an acknowledgement", async () => {
    await write('machine: {nodeLabels: {rack: east}, kubelet: {clusterDNS: ["10.0.0"]}}');
    await button(page, "Preview").click();
    await preview(page).getByText(/\(unacknowledged\).*not an IP address/).waitFor();
    ok(await button(preview(page), "Apply").isDisabled());
    await preview(page).getByLabel("Acknowledge the risks").check();
    await assertAccessible(page);
    await confirmPreview(page);
    await ui.until("the worker has the patch", () => /clusterDNS/.test(worker?.config ?? ""));
  });

  await t.step("a reader sees no patch, and can change nothing", async () => {
    const reader = await ui.open("/ui/clusters/one/config", { role: "Reader" });
    await reader.getByText("You are not allowed to see patches").waitFor();
    await reader.getByRole("link", { name: "one", exact: true }).click();
    await reader.getByRole("tab", { name: "Machines" }).click();
    match(
      await button(region(reader, "one-workers"), "Scale").getAttribute("title") ?? "",
      /Requires the role Operator/,
    );
    await reader.close();
  });

  await t.step("the patch is disabled and deleted", async () => {
    await button(page, "Disable").click();
    await confirmPreview(page);
    await ui.until(
      "the worker no longer has the patch",
      () => !/rack: /.test(worker?.config ?? ""),
    );
    await button(page, "Delete").click();
    await confirmPreview(page, "Delete");
    await page.getByText("No patch yet").waitFor();
  });

  await t.step("extensions and kernel arguments are set", async () => {
    await page.getByRole("tab", { name: "Image" }).click();
    for (
      const [name, text] of [["Extensions", "ISCSI-tools, ,"], [
        "Kernel arguments",
        "quiet\n",
      ]] as const
    ) {
      await page.getByRole("textbox", { name }).fill(text);
      await button(region(page, name), "Preview").click();
      await confirmPreview(page);
    }
    strictEqual(
      peekResource(ui.state, ExtensionsConfiguration, "schematic-one")?.spec.extensions.join(),
      "iscsi-tools",
    );
    strictEqual(peekResource(ui.state, KernelArgs, ui.ids[0] ?? "")?.spec.args.join(), "quiet");
  });

  await t.step("a concurrent change of a list is overwritten only after confirmation", async () => {
    const args = () => peekResource(ui.state, KernelArgs, ui.ids[0] ?? "");
    for (const [mine, theirs] of [["mine", "first"], ["", "second"]] as const) {
      const before = args();
      ok(before);
      await page.getByRole("textbox", { name: "Kernel arguments" }).fill(mine);
      await replaceResource(ui.state, KernelArgs, before, { spec: { args: [theirs] } });
      await page.getByText("Changed while you were editing").waitFor();
      await button(region(page, "Kernel arguments"), "Preview").click();
      ok(await button(preview(page), "Apply").isDisabled());
      const [overwrite, done] = [page.getByLabel("Overwrite their change"), button(page, "Done")];
      do {
        await overwrite.check();
        await button(preview(page), "Apply").click();
        await overwrite.or(done).waitFor();
      } while (!await done.isVisible());
      await done.click();
      await ui.until("the list is saved", () => args()?.spec.args.join() === (mine || undefined));
    }
  });

  await t.step("signing out clears the drafts", async () => {
    await page.goto("/ui/clusters/one/config?new=1");
    await write("machine: {}");
    await button(page, "Discard draft").waitFor();
    await page.getByRole("button", { name: /operator@/ }).click();
    await page.getByRole("menuitem", { name: "Sign out" }).click();
    await button(page, "Sign in").waitFor();
    doesNotMatch(await page.evaluate<string>("JSON.stringify(sessionStorage)"), /draft/);
  });
});
