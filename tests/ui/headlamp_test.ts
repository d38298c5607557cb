// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

// Tests the Headlamp plugin that the server serves, in React 18 on a page of another origin.

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { gunzipSync } from "node:zlib";
import { unpackTar } from "modern-tar";
import { revokeKey } from "../../access/accounts/keys.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import { PublicKey } from "../../resources/auth/accounts.ts";
import { MachineLabel } from "../../resources/machine/machine.ts";
import { bundleForBrowser } from "../../scripts/build_ui.ts";
import { PLUGIN_ARCHIVE } from "../../server/ui/files.ts";
import { HAS_BROWSER } from "./browser.ts";
import { startUi } from "./harness.ts";

const PAGE =
  '<!DOCTYPE html><div id="root"></div><script type="module" src="/headlamp_host.js"></script>';

Deno.test("the plug-in for Headlamp", { ignore: !HAS_BROWSER }, async (t) => {
  const files = await bundleForBrowser("tests/ui/headlamp_host.js", []);
  await using site = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url }) => {
    const script = files.get(new URL(url).pathname.slice(1));
    return new Response(script ?? PAGE, {
      headers: { "content-type": script ? "text/javascript" : "text/html" },
    });
  });
  const [origin, unnamed] = [
    `http://127.0.0.1:${site.addr.port}`,
    `http://localhost:${site.addr.port}`,
  ];
  const config = { api: { browserOrigins: [origin] } };
  await using open = await startUi({ config });
  await using ui = await startUi({ machines: 1, secured: true, config });
  const archive = await (await fetch(`${open.url}/ui/files/${PLUGIN_ARCHIVE}`)).bytes();
  for (const { header, data } of await unpackTar(gunzipSync(archive))) {
    files.set(`plugins/${header.name}`, new TextDecoder().decode(data));
  }
  const page = await ui.open(`${unnamed}/batuta/`, {
    role: "Operator",
    origins: [origin, unnamed, open.url],
  });
  const click = (name: string, on = page) => on.getByRole("button", { name, exact: true }).click();
  const connect = async (address: string) => {
    await page.getByLabel("Server address").fill(address);
    await click("Connect");
  };
  const confirm = async () => {
    const [tab] = await Promise.all([
      page.context().waitForEvent("page"),
      page.getByRole("link", { name: "Confirm" }).click(),
    ]);
    await click("Confirm", tab);
    await page.getByText("operator@example.org").waitFor();
    await tab.close();
  };
  const keys = () => listResources(ui.state, PublicKey);

  await t.step("an unlisted origin gets an error that names the setting", async () => {
    await connect(ui.url);
    await page.getByText(`api.browserOrigins has "${unnamed}"`).waitFor();
    await connect("ftp://a");
    await page.getByText("is not a server address").waitFor();
  });

  await t.step(
    "a confirmed key signs calls, survives a reload, and cannot be exported",
    async () => {
      await page.goto(`${origin}/batuta/`);
      await connect(` ${new URL(ui.url).host}/ui/machines `);
      await confirm();
      await page.reload();
      await page.getByText("1 machine").first().waitFor();
      const exported = await page.evaluate(`(async () => {
      const done = (request) => new Promise((resolve) => request.onsuccess = () => resolve(request.result));
      const store = (await done(indexedDB.open("batuta"))).transaction("batuta").objectStore("batuta");
      const { login } = await done(store.get("kept"));
      return crypto.subtle.exportKey("jwk", login.key.secret).catch(({ name }) => name);
    })()`);
      strictEqual(exported, "InvalidAccessError");
    },
  );

  await t.step("the Machines page updates, keeps its filter in the URL, and writes", async () => {
    await page.getByRole("navigation", { name: "Headlamp" }).getByRole("link", { name: "Machines" })
      .click();
    await page.getByRole("row").nth(1).waitFor();
    ui.boot();
    await page.getByRole("row").nth(2).waitFor();
    const id = ui.ids[0] ?? "";
    await page.getByRole("searchbox").pressSequentially(id);
    await page.waitForURL(`**/batuta/machines?q=${id}`);
    await page.getByRole("row").nth(2).waitFor({ state: "detached" });
    await page.getByRole("row").nth(1).click();
    await page.keyboard.press("e");
    await page.getByLabel("Labels to set").fill("rack=7");
    await click("Preview");
    await page.getByRole("dialog").last().getByRole("button", { name: /^(Apply|Label)/ }).click();
    await page.getByText("Applied").first().waitFor();
    strictEqual(listResources(ui.state, MachineLabel, { rack: "7" }).length, 1);
  });

  await t.step("the page of a node shows its machine", async () => {
    await page.goto(`${origin}/nodes/${ui.ids[0]?.toUpperCase()}`);
    const section = page.getByRole("region", { name: "Machine" });
    await section.getByText("maintenance", { exact: true }).waitFor();
    strictEqual(
      await section.getByRole("link").first().getAttribute("href"),
      `${ui.url}/ui/machines/${ui.ids[0]}`,
    );
    await page.goto(`${origin}/nodes/other`);
    await page.getByText("None of your machines").waitFor();
  });

  await t.step("the section of a node takes no shortcuts", async () => {
    const isLeftAlone = await page.evaluate(`document.body.dispatchEvent(
      new KeyboardEvent("keydown", { key: "w", bubbles: true, cancelable: true }))`);
    strictEqual(isLeftAlone, true);
  });

  await t.step("the sidebar of a cluster links to the pages", async () => {
    const links = page.getByRole("navigation", { name: "Headlamp" }).getByRole("link");
    deepStrictEqual(await links.allInnerTexts(), ["Fleet", "Machines"]);
  });

  await t.step("a page fills the space that Headlamp gives it", async () => {
    await page.goto(`${origin}/batuta/`);
    deepStrictEqual(
      await page.locator(".batuta").boundingBox(),
      await page.getByRole("main").boundingBox(),
    );
  });

  await t.step("a revoked key leads back to the form, and disconnecting revokes", async () => {
    await page.goto(`${origin}/batuta/`);
    deepStrictEqual(keys().map(({ spec }) => spec.identity?.email), ["operator@example.org"]);
    for (const { metadata } of keys()) await revokeKey(ui.state, metadata.id);
    await click("Connect");
    await confirm();
    await click("Disconnect");
    await ui.until("the key is gone", () => keys().length === 0);
  });

  await t.step("a server without accounts needs no key", async () => {
    await connect(open.url);
    await page.getByText(/No machine/).first().waitFor();
  });
});
