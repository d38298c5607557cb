// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

/**
 * Changes one field in each form that edits a resource, while another user changes the same field,
 * and then another one.
 *
 * @module
 */

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { retryOnConflict } from "../../lib/base/retry.ts";
import { peekResource, putResource, replaceResource } from "../../lib/cosi/typed.ts";
import { assertAccessible } from "./browser.ts";
import { button, confirmPreview, preview, region } from "./clusters/page_actions.ts";
import { type EditedForm, type Field, listForms } from "./edited_forms.ts";
import { type Ui, uiTest } from "./harness.ts";
import { fill, go } from "./setup/page_actions.ts";
import { inspect } from "./controls/fixture.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { TALOS_VERSION } from "../support/server_process.ts";

const MAX_PREVIEWS = 20;

function read({ state }: Ui, { type, id }: EditedForm) {
  const stored = peekResource(state, type, id);
  ok(stored, `${id} exists`);
  const { metadata: { labels, annotations }, spec } = stored;
  return { stored, content: structuredClone({ labels, annotations, spec }) };
}

function withField<T extends object>(content: T, [path, value]: Field): T {
  const copy = structuredClone(content);
  const parent = path.slice(0, -1).reduce<object>((part, key) => Reflect.get(part, key), copy);
  Reflect.set(parent, path.at(-1) ?? "", value);
  return copy;
}

async function editForm(ui: Ui, page: Page, form: EditedForm): Promise<void> {
  const { content: before } = read(ui, form);
  const writeAsOtherUser = (field: Field) =>
    retryOnConflict(() =>
      replaceResource(ui.state, form.type, read(ui, form).stored, withField(before, field))
    );
  await go(page, form.path);
  await form.edit(page);
  await assertAccessible(page);
  /** A form that watches its resource hears of a write a moment later. */
  const previewUntil = async (hasConflict: boolean): Promise<void> => {
    for (let attempt = 1;; attempt++) {
      await button(page, "Preview").last().click();
      const text = await preview(page).innerText();
      const isConflict = /Another user changed|was changed by/.test(text);
      ok(isConflict || !text.includes("would refuse"), text);
      if (hasConflict || isConflict) await button(preview(page), "Cancel").click();
      if (isConflict === hasConflict) return;
      ok(attempt < MAX_PREVIEWS, `Expected ${hasConflict ? "a" : "no"} conflict in: ${text}`);
    }
  };
  await writeAsOtherUser([form.own[0], form.rival]);
  await previewUntil(true);
  await writeAsOtherUser(form.other);
  await previewUntil(false);
  await confirmPreview(page, form.verb);
  deepStrictEqual(read(ui, form).content, withField(withField(before, form.other), form.own));
}

async function editSettings(ui: Ui, page: Page): Promise<void> {
  const spec = {
    talosVersion: TALOS_VERSION,
    kubernetesVersion: "1.34.1",
    backupConfiguration: { enabled: true, interval: { seconds: 21_600n } },
  };
  await putResource(ui.state, Cluster, { id: "plain", spec });
  await go(page, "/clusters/plain");
  const figure = page.getByRole("link", { name: /^Last backup/ });
  strictEqual(await figure.getByText(/^Every/).innerText(), "Every 6h");
  await go(page, "/clusters/plain?tab=maintenance");
  const edit = async (action: string, values: Record<string, string>) => {
    await button(page, action).click();
    await fill(page, values);
    await inspect(page, action.replaceAll(" ", "-"));
    await button(page, "Preview").click();
    await confirmPreview(page);
    return { ...peekResource(ui.state, Cluster, "plain")?.metadata.annotations };
  };
  deepStrictEqual(await edit("Edit the budget", { "Health checks": "longhorn" }), {
    "batuta.altlinux.org/health-checks": "longhorn",
  });
  deepStrictEqual(await edit("Edit the budget", { "Health checks": "" }), {});
  deepStrictEqual(await edit("Edit images", { "Kernel arguments": "console=ttyS0" }), {
    "batuta.altlinux.org/kernel-args": "console=ttyS0",
  });
  await region(page, "Other settings").getByText("console=ttyS0").scrollIntoViewIfNeeded();
  await inspect(page, "other-settings");
}

uiTest("a form writes only the field that was edited", { machines: 1 }, async (ui, t) => {
  await using cleanup = new AsyncDisposableStack();
  const forms = await listForms(ui, cleanup);
  const page = await ui.open("/ui/", { width: 1440, height: 900 });
  for (const [name, form] of Object.entries(forms)) {
    // A failure may leave a dialog open.
    if (!await t.step(name, () => editForm(ui, page, form))) await page.goto("/ui/");
  }
  await t.step("settings are shown as typed, set and reset", () => editSettings(ui, page));
});
