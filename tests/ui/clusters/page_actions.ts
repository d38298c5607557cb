// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test helpers for the cluster pages: locators, and confirming a preview. @module */

import type { Locator, Page } from "playwright-core";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import type { Ui } from "../harness.ts";

/** A text with HTML, shell syntax and a right-to-left override, to test escaping. */
export const ODD_TEXT = `<b>it's</b> "$(false)" \u202eend`;

/** Finds a button by its exact name. */
export function button(within: Page | Locator, name: string): Locator {
  return within.getByRole("button", { name, exact: true });
}

/** Finds a section by its exact name. */
export function region(within: Page | Locator, name: string): Locator {
  return within.getByRole("region", { name, exact: true });
}

/** The open preview. */
export function preview(page: Page): Locator {
  return page.getByRole("dialog").filter({ has: region(page, "Requested changes") });
}

/** Clicks an item of the page's "More" menu. */
export async function choose(page: Page, name: string): Promise<void> {
  // A card further down can have a menu of the same name.
  await button(page, "More").first().click();
  await page.getByRole("menuitem", { name, exact: true }).click();
}

/** Confirms the open preview, again if it was refreshed, and closes it. */
export async function confirmPreview(
  page: Page,
  verb = "Apply",
  typed?: string,
  watch?: () => Promise<void>,
): Promise<void> {
  const [consent, done] = [button(preview(page), verb), button(page, "Done")];
  // A refreshed preview asks for the acknowledgement again.
  const acknowledgement = { name: "Acknowledge the risks" };
  const isAcknowledged = await page.getByRole("checkbox", { ...acknowledgement, checked: true })
    .isVisible();
  do {
    if (isAcknowledged) await page.getByRole("checkbox", acknowledgement).check();
    if (typed !== undefined) await page.getByLabel(`Type ${typed} to confirm`).fill(typed);
    await consent.click();
    await consent.or(done).waitFor();
  } while (!await done.isVisible());
  await watch?.();
  await done.click();
}

/** Runs the preview's equivalent command instead of confirming the preview. */
export async function runInstead(ui: Ui, page: Page, more = ""): Promise<string> {
  await button(preview(page), "Copy").click();
  const [code, output] = await ui.shell(
    await page.evaluate("navigator.clipboard.readText()") + more,
  );
  if (code !== 0) throw new Error(output);
  return output;
}

/** Presses Tab until the target has the focus. */
export async function tabTo(target: Locator): Promise<void> {
  await target.waitFor();
  for (
    let presses = 0;
    await target.and(target.page().locator(":focus")).count() === 0;
    presses++
  ) {
    if (presses === 60) throw new Error(`Tab does not reach ${target}`);
    await target.page().keyboard.press("Tab");
  }
}

/** Waits until the cluster "one" is ready with this number of machines. */
export function untilReady(ui: Ui, machines: number): Promise<void> {
  return ui.until(`the cluster runs on ${machines} machines`, () => {
    const status = peekResource(ui.state, ClusterStatus, "one")?.spec;
    return status?.ready === true && status.machines?.total === machines;
  });
}
