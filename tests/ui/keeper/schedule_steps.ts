// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import {
  button,
  field,
  HOSTILE,
  inspect,
  openMenuItem,
  region,
  SHOWN,
  shows,
  SIDS,
  type Site,
} from "./site.ts";

/** Creates schedules, reads the results of their jobs, and pauses, edits and deletes one. */
export async function managesSchedules({ page, sql, admin }: Site): Promise<void> {
  const openFirstJob = async (): Promise<void> => {
    await page.getByText("No job has started yet").waitFor();
    await sql`update cadences set next_run_at = now() where last_run_at is null`;
    await page.getByRole("row").filter({ hasText: /(\d) of \1 succeeded/ }).first().click();
  };
  await page.goto("/ui/schedules");
  await button(page, "Create schedule").click();
  await field(page, "Action").selectOption("scenario");
  await field(page, "Service").selectOption("shop");
  await field(page, "text").fill("Nightly");
  await field(page, "Name").fill(`Notice ${HOSTILE}`);
  await field(page, "Repeat").selectOption("cron");
  await field(page, "Cron expression").fill("every night");
  await button(page, "Create").click();
  await shows(page.getByRole("alert"), /cron/i);
  await inspect(page, "create-schedule");
  await field(page, "Cron expression").fill("0 2 29 2 *");
  await page.keyboard.press("Enter");
  await openFirstJob();
  await region(page, "Job").getByRole("link", { name: "shop" }).click();
  await shows(region(page, "Input"), "Nightly");
  await page.goto("/ui/new-schedule");
  await field(page, "Action").selectOption("command");
  await field(page, "cmd").fill("echo up for $((6 * 7)) days");
  await field(page, "Only these hosts").fill(`${SIDS[0]}, ${SIDS[1]}`);
  await field(page, "Name").fill("Uptime");
  await button(page, "Create").click();
  await openFirstJob();
  await shows(
    region(page, "Job").getByRole("group", { name: `Output of ${SIDS[1]}` }),
    "up for 42 days",
  );
  await shows(region(page, "Command"), "echo up for");
  await inspect(page, "schedule");
  await button(page, "Edit").click();
  await field(page, "Every").fill("6");
  await button(page, "Save").click();
  await page.getByText("Every 6 hours").waitFor();
  await button(page, "Pause").click();
  await button(page, "Resume").waitFor();
  const { enabled, interval_seconds } = await admin("cadence.get", { cadence_id: "Uptime" });
  deepStrictEqual([enabled, interval_seconds], [false, 21_600]);
  await openMenuItem(page, "Schedules");
  await shows(page.getByRole("row"), `Notice ${SHOWN}`);
  await inspect(page, "schedules");
  await page.getByRole("link", { name: "Uptime" }).click();
  await button(page, "Resume").click();
  await button(page, "Pause").waitFor();
  await button(page, "Delete").click();
  await button(page.getByRole("dialog"), "Delete").click();
  await page.locator('[role=grid][aria-label=Schedules][aria-rowcount="2"]').waitFor();
  strictEqual((await admin("cadence.list")).total, 1);
}
