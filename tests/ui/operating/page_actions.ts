// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test helpers that find and use controls by their ARIA role and name. @module */

import { doesNotMatch } from "node:assert/strict";
import type { Locator, Page } from "playwright-core";
import type { Ui } from "../harness.ts";

/** A text that must be escaped, and its displayed form. */
export const ODD = `<script>alert("x")</script>'\u001b[2J\u202egnp`;
export const ODD_SHOWN = `<script>alert("x")</script>'\\u001b[2J\\u202egnp`;

/** Clicks a button. If several match, it clicks the one in the topmost dialog. */
export function press(within: Page | Locator, name: string): Promise<void> {
  return within.getByRole("button", { name, exact: true }).last().click();
}

/** Waits for a text. */
export function see(within: Page | Locator, text: string | RegExp): Promise<void> {
  return within.getByText(text).first().waitFor();
}

/** Opens a tab. */
export function openTab(page: Page, name: string): Promise<void> {
  return page.getByRole("tab", { name }).click();
}

/** The first row of a table that has a text. */
export function rowWith(page: Page, hasText: string | RegExp): Locator {
  return page.getByRole("row").filter({ hasText }).first();
}

/** Chooses from the menu of a row. */
export async function actOn(page: Page, row: string, name: string): Promise<void> {
  await press(rowWith(page, row), "Actions");
  await page.getByRole("menuitem", { name, exact: true }).click();
}

/** The text of a block of code. */
export function block(page: Page, name: string): Promise<string> {
  return page.getByRole("group", { name, exact: true }).last().innerText();
}

/** Confirms and closes a preview. Returns the text of the code block named `result`. */
export async function confirmPreview(page: Page, verb = "Apply", result?: string): Promise<string> {
  const panel = page.getByRole("dialog").filter({ hasText: "Expected effects" });
  await press(panel, verb);
  await see(page, /^(?:Applied|Accepted)$/);
  const text = result === undefined ? "" : await block(page, result);
  await press(page, "Done");
  return text;
}

/** Replaces the text of the editor. */
export async function writeYaml(page: Page, text: string): Promise<void> {
  await page.getByRole("textbox", { name: "YAML" }).press("ControlOrMeta+a");
  await page.keyboard.insertText(text);
}

/** Runs an action that starts a download, and returns the file's content. */
export async function saved(page: Page, cause: () => Promise<unknown>): Promise<string> {
  const [file] = await Promise.all([page.waitForEvent("download"), cause()]);
  return await Deno.readTextFile(await file.path());
}

/** Clicks a copy button and returns the clipboard's content. */
export async function copied(page: Page, name: string): Promise<string> {
  await page.evaluate(`navigator.clipboard.writeText("")`);
  await press(page, name);
  return await page.evaluate("navigator.clipboard.readText()");
}

/** Fails if the text contains control characters or bidirectional overrides. */
export function assertNoControlCharacters(text: string): void {
  doesNotMatch(text, /(?![\r\n\t])[\p{Cc}\p{Cf}]/u);
}

/** Steps that share one server and the page of an Admin. */
export type Steps = Readonly<Record<string, (ui: Ui, page: Page) => Promise<void>>>;
