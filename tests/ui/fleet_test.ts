// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

/** Tests the Fleet and Machines pages and keyboard navigation with 1,000 machines. @module */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { listResources } from "../../lib/cosi/typed.ts";
import { MachineLabel } from "../../resources/machine/machine.ts";
import { assertAccessible } from "./browser.ts";
import { type Ui, uiTest } from "./harness.ts";
import { fillFleet } from "./large_fleet.ts";
import { editInConflict, keepMachine } from "./staged_actions.ts";

async function press(page: Page, keys: string): Promise<void> {
  for (const key of keys.split(" ")) await page.keyboard.press(key);
}

function untilText(page: Page, text: string | RegExp): Promise<void> {
  return page.getByText(text, { exact: true }).first().waitFor();
}

uiTest("1,000 machines on the map and in the table", {}, async (ui, t) => {
  const fleet = await fillFleet(ui.server, 1_000);
  const page = await ui.open("/ui/");
  await t.step(
    "the map uses the theme's colors, and selects by keyboard and by dragging",
    () => useMap(ui, page),
  );
  await t.step(
    "the action-required summary leads to its machines and their reasons",
    () => askWhy(page),
  );
  await t.step("the table works by keyboard, and the URL restores its view", () => useTable(page));
  await t.step("a bulk change is confirmed by typing the count", () => labelMany(ui, page));
  await t.step(
    "a machine is powered on and its replacement cancelled",
    () => keepMachine(ui, page),
  );
  await t.step(
    "a conflict shows both edits, and overwrites only after confirmation",
    () => editInConflict(ui, page),
  );
  await t.step("a pasted column of UUIDs matches each of its machines", async () => {
    await page.goto("/ui/machines");
    const column = JSON.stringify(`${fleet.ids[1]} \r\n\r\n${fleet.ids[2]}\r\n`);
    await page.evaluate(`navigator.clipboard.writeText(${column})`);
    await page.getByLabel("Filter machines").press("Control+v");
    await untilText(page, /^2 of 1,00\d machines/);
    await press(page, "Enter");
  });
  await t.step("shortcuts can be changed and disabled", () => changeKeys(page));
  await t.step("the palette finds tasks, pages and the manual", () => findTasks(page));
  await t.step("the manual can be searched, and reason codes lead into it", () => readManual(page));
  await t.step("the palette finds a machine, also before the search has answered", async () => {
    await press(page, "Control+k");
    await page.keyboard.insertText(fleet.ids[7] ?? "");
    await press(page, "Enter");
    await page.waitForURL(`**/ui/machines/${fleet.ids[7]}`);
  });
});

async function useMap(ui: Ui, page: Page): Promise<void> {
  const map = page.getByRole("application", { name: "Map of 1,000 machines" });
  await map.waitFor();
  const hasPixel = (rgba: string) => () =>
    page.evaluate<boolean>(`((canvas) => new Uint32Array(canvas.getContext("2d")
      .getImageData(0, 0, canvas.width, canvas.height).data.buffer)
      .includes(new Uint32Array(new Uint8Array([${rgba}]).buffer)[0]))(document.querySelector("canvas"))`);
  await ui.until("a machine is red", hasPixel("194,37,37,255"));
  await press(page, ": d a r k Enter");
  await ui.until("a machine has the dark theme's red", hasPixel("255,128,120,255"));
  await press(page, "j Shift+ArrowRight Shift+ArrowRight");
  await untilText(page, "3 selected");
  await press(page, "Enter");
  await page.getByRole("link", { name: "Logs" }).waitFor();
  await assertAccessible(page);
  await press(page, "Escape Escape");
  await page.waitForURL("**/ui/");
  const { x = 0, y = 0 } = await map.boundingBox() ?? {};
  await page.mouse.move(x + 2, y + 30);
  await page.mouse.down();
  await page.mouse.move(x + 400, y + 200);
  await page.mouse.up();
  await untilText(page, /^\d\d+ selected$/);
  await page.getByLabel("Group by").focus();
  await page.getByLabel("Group by").selectOption("By site");
  await map.getByRole("button", { name: "hel", exact: true }).click();
  strictEqual(await page.getByLabel("Filter machines").inputValue(), "site=hel");
  await untilText(page, /of them hidden by the filter/);
}

async function askWhy(page: Page): Promise<void> {
  const line = page.getByRole("region", { name: "Action required" }).getByRole("link", {
    name: /machines? .*(too small|no IP address)/,
  }).first();
  const [, number, reason = ""] =
    /^(\d+).*(too small|no IP address)/s.exec(await line.innerText()) ?? [];
  await line.click();
  await untilText(page, new RegExp(`^${number} of 1,000 machines`));
  await page.getByRole("list", { name: "Pending operations" }).waitFor();
  await press(page, "Escape w");
  const why = page.getByRole("dialog", { name: "Why?" });
  await why.getByRole("button", { name: "Copy as text" }).click();
  await why.getByText("Copied").waitFor();
  match(await page.evaluate<string>("navigator.clipboard.readText()"), new RegExp(reason));
  await assertAccessible(page);
  await press(page, "Escape");
}

async function useTable(page: Page): Promise<void> {
  await press(page, "g m j End");
  await page.locator('[aria-rowindex="1001"]').waitFor();
  ok(await page.getByRole("row").count() < 60);
  await press(page, "/");
  await page.keyboard.insertText("role:worker site=hel");
  await page.getByRole("button", { name: "Name" }).press("Enter");
  await press(page, "Enter j Home x j j x Enter ]");
  const see = async () => {
    await untilText(page, "2 selected");
    await page.getByRole("link", { name: "Logs" }).waitFor();
    const chosen = page.getByRole("row", { selected: true }).getByRole("strong");
    return [
      ...await chosen.allInnerTexts(),
      await page.getByRole("heading", { level: 2 }).innerText(),
    ];
  };
  const seen = await see();
  const names = await page.getByRole("row").getByRole("strong").allInnerTexts();
  deepStrictEqual(names, names.toSorted((a, b) => b.localeCompare(a, "en", { numeric: true })));
  deepStrictEqual(seen, [names[0], names[2], names[3]]);
  const id = await page.getByText(/^[\da-f-]{36}$/).innerText();
  await page.waitForURL((url) => url.searchParams.get("machine") === id);
  await page.reload();
  await untilText(page, / of 1,000 machines/);
  deepStrictEqual(await see(), seen);
  await press(page, "l");
  await page.waitForURL(`**/ui/machines/${id}?tab=logs`);
  await page.goBack();
  deepStrictEqual(await see(), seen);
}

async function labelMany(ui: Ui, page: Page): Promise<void> {
  await press(page, "g m j Home Shift+PageDown Shift+PageDown");
  const number = parseInt(await page.getByText(/^\d\d selected$/).innerText());
  await press(page, "e");
  await page.getByLabel("Labels to set").fill("batch=7");
  await press(page, "Enter");
  const field = page.getByLabel(`Type ${number} to confirm`);
  await field.press("Enter");
  await page.getByRole("dialog").last().getByText(`Type ${number} first`).waitFor();
  const labelled = () => listResources(ui.state, MachineLabel, { batch: "7" }).length;
  strictEqual(labelled(), 0);
  await assertAccessible(page);
  await field.fill(String(number));
  await press(page, "Enter");
  await untilText(page, "Applied");
  strictEqual(labelled(), number);
  await press(page, "Enter");
  await page.locator("[role=grid]:focus").waitFor();
}

async function changeKeys(page: Page): Promise<void> {
  await page.goto("/ui/machines");
  await press(page, "?");
  await page.getByLabel("Go to Fleet").fill("h");
  await assertAccessible(page);
  await page.reload();
  await press(page, "h");
  await page.getByRole("heading", { name: "Fleet" }).waitFor();
  await press(page, "?");
  await page.getByLabel("Single-key shortcuts").uncheck();
  await press(page, "Escape g m Control+k");
  await page.getByRole("option", { name: "Show as a table" }).waitFor();
  await assertAccessible(page);
  await press(page, "Escape");
}

async function findTasks(page: Page): Promise<void> {
  const expected = {
    "docs": /^Open the manual/,
    "s3": /^Backup store/,
    "machine class": /^Create a machine class/,
    "rollback": /^Upgrade or roll back prod-ams-1/,
    "upgrade": /^Upgrad.*Manual$/,
    "patch prod-fra-1": /^Edit patches of prod-fra-1/,
  };
  await press(page, "Control+k");
  for (const [text, name] of Object.entries(expected)) {
    await page.getByRole("combobox", { name: "Search and commands" }).fill(text);
    await page.getByRole("option", { name }).first().waitFor();
  }
  await press(page, "Enter");
  await page.waitForURL("**/ui/clusters/prod-fra-1/config");
}

async function readManual(page: Page): Promise<void> {
  await page.goto("/ui/server?q=NoInstallDisk");
  const [manual] = await Promise.all([
    page.context().waitForEvent("page"),
    page.getByRole("link", { name: "NoInstallDisk" }).first().click(),
  ]);
  await manual.locator(":target", { hasText: "NoInstallDisk" }).waitFor();
  await manual.getByLabel("Search the manual").fill("support bundle");
  await manual.getByRole("search").getByRole("link").first().waitFor();
  await press(manual, "Enter");
  await manual.getByRole("heading", { level: 2, name: "Support bundles" }).waitFor();
  await assertAccessible(manual);
  await manual.close();
}
