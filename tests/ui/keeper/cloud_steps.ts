// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, strictEqual } from "node:assert/strict";
import { button, field, inspect, openMenuItem, region, shows, type Site } from "./site.ts";

/** Creates, opens and deletes a provider and a profile. */
export async function managesCloud({ page, admin }: Site): Promise<void> {
  const dialog = page.getByRole("dialog");
  const remove = async (kind: string, name: string) => {
    await page.goto(`/ui/cloud?open=${kind}/${name}`);
    await button(page, `Delete ${kind}`).click();
    await button(dialog, "Delete").click();
  };
  await page.goto("/ui/schedules");
  await openMenuItem(page, "Cloud");
  await button(page, "Create provider").click();
  const provider = { Name: "sky", Type: "local", Region: "north", Credentials: "key=sesame" };
  for (const [label, text] of Object.entries(provider)) await field(dialog, label).fill(text);
  await button(dialog, "Create").click();
  await shows(page.getByRole("alert"), "Credentials must be a JSON object");
  await field(dialog, "Credentials").fill('{"key": "sesame"}');
  await button(dialog, "Create").click();
  await shows(region(page, "Providers"), /sky\s*local/);
  await button(page, "Create profile").click();
  await field(dialog, "Name").fill("small");
  await field(dialog, "Parameters").fill('{"size": "s1"}');
  await shows(field(dialog, "Provider"), "sky");
  await button(dialog, "Create").click();
  await page.getByRole("row").filter({ hasText: "small" }).click();
  await shows(region(page, "small"), "s1");
  await inspect(page, "cloud");
  deepStrictEqual((await admin("profile.get", { name: "small" })).params, { size: "s1" });
  await remove("provider", "sky");
  await shows(page.getByRole("alert"), "has profiles");
  doesNotMatch(await page.content(), /sesame/);
  await remove("profile", "small");
  await page.getByText("No profiles yet").waitFor();
  await remove("provider", "sky");
  await page.getByText("No providers yet").waitFor();
  strictEqual((await admin("provider.list")).total, 0);
}
