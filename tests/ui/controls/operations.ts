// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test steps for tokens, the disruption budget, rolling reboots and daily tasks. @module */

import { deepStrictEqual, match, notStrictEqual, ok, strictEqual } from "node:assert/strict";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { button, confirmPreview, preview, region } from "../clusters/page_actions.ts";
import { fill, go } from "../setup/page_actions.ts";
import { type Fixture, inspect, setPause } from "./fixture.ts";

/** Creates, uses and revokes a bearer token. */
export async function tokenSteps({ ui, page, t }: Fixture): Promise<void> {
  await t.step("a token works within its limits until it is revoked", async () => {
    const [code, output] = await ui.ctl("serviceaccount", "create", "ci", "--role", "Operator");
    strictEqual(code, 0, output);
    await go(page, "/access?tab=tokens");
    await page.getByText("No token yet").waitFor();
    await button(page, "Create token").click();
    await page.getByLabel("Service account", { exact: true }).selectOption("ci");
    await page.getByLabel("Highest role").selectOption("Reader");
    await fill(page, { Description: "nightly report", Clusters: " one, " });
    await inspect(page, "token-form");
    await button(page, "Preview").click();
    let token = "";
    await confirmPreview(page, "Create", undefined, async () => {
      token = (await page.getByLabel("Token", { exact: true }).innerText()).trim();
      await inspect(page, "token-created");
    });
    // The page's cookie stays out, so that only the token counts.
    const statusOf = (cluster: string) =>
      page.evaluate(`fetch("/api/v1/resources/clusters/${cluster}", {
        credentials: "omit", headers: { authorization: "Bearer ${token}" } }).then((r) => r.status)`);
    strictEqual(await statusOf("one"), 200);
    notStrictEqual(await statusOf("two"), 200);
    const row = page.getByRole("row", { name: /ci.*nightly report.*Reader on one/ });
    await row.waitFor();
    await inspect(page, "tokens");
    await button(row, "Actions").click();
    await page.getByRole("menuitem", { name: "Revoke" }).click();
    await confirmPreview(page, "Revoke");
    await page.getByText("No token yet").waitFor();
    strictEqual(await statusOf("one"), 401);
  });
}

/** Sets the disruption budget, and requests and cancels a rolling reboot. */
export async function disruptionSteps({ ui, page, t }: Fixture): Promise<void> {
  const card = region(page, "Disruption budget");
  const setBudget = async (values: Record<string, string>) => {
    await fill(page, values);
    await button(page, "Preview").click();
    await confirmPreview(page);
    const { maxUnavailable, drainTimeoutMs } = settingsOf(
      peekResource(ui.state, Cluster, "one")?.metadata,
    );
    return [maxUnavailable, drainTimeoutMs];
  };
  const requestReboot = async () => {
    await button(card, "Rolling reboot").click();
    await page.getByRole("dialog").getByLabel("Machines").selectOption("one-workers");
    await button(page, "Preview").click();
    await button(preview(page), "Reboot").waitFor();
    match(await preview(page).innerText(), /cluster reboot one --set one-workers/);
    await inspect(page, "reboot-preview");
    await confirmPreview(page, "Reboot");
  };
  const requests = () => listResources(ui.state, DisruptionRequest).length;
  const boots = () => ui.fleet.machines.map(({ bootId }) => bootId);
  const before = boots();
  await t.step("the disruption budget is set", async () => {
    await go(page, "/clusters/one?tab=maintenance");
    await button(card, "Edit the budget").click();
    await fill(page, { "Max unavailable": "0" });
    ok(await button(page, "Preview").isDisabled());
    await inspect(page, "budget-form");
    deepStrictEqual(await setBudget({ "Max unavailable": " 1", "Drain timeout": "2M" }), [
      1,
      120_000,
    ]);
    await card.getByText("1 machine", { exact: true }).waitFor();
  });
  await t.step("a rolling reboot is canceled before it starts", async () => {
    await setPause(ui, true);
    await requestReboot();
    strictEqual(requests(), 2);
    await button(card, "Cancel reboots").waitFor();
    await inspect(page, "budget");
    await button(card, "Cancel reboots").click();
    await confirmPreview(page, "Cancel reboots");
    await ui.until("the requests are withdrawn", () => requests() === 0);
    await setPause(ui, false);
    deepStrictEqual(boots(), before);
  });
  await t.step("empty fields restore the default budget", async () => {
    await button(card, "Edit the budget").click();
    deepStrictEqual(await setBudget({ "Max unavailable": "", "Drain timeout": "" }), [
      undefined,
      300_000,
    ]);
  });
}

/** What the search must offer for the plain name of each daily task. */
const DAILY_TASKS = {
  "static IP": /static IP/i,
  "VIP": /VIP/,
  "host name": /host name/i,
  "hostname": /host ?name/i,
  "node label": /node label/i,
  "taint": /taint/i,
  "extensions": /^Edit extensions of one/,
  "Cilium": /Cilium/,
  "machine configuration": /machine('s)? configuration/i,
  "replace a dead machine": /replace a dead machine/i,
  "upgrade": /^Upgrade or roll back one/,
  "not ready": /not ready/i,
  "move a worker": /move a worker/i,
  "token": /^Create a bearer token/,
  "disruption budget": /^Disruption budget of one/,
  "rolling reboot": /^Rolling reboot of one/,
};

/** Searches for each daily task. */
export async function searchSteps({ page, t }: Fixture): Promise<void> {
  await t.step("the search finds each daily task by its plain name", async () => {
    await go(page, "/");
    await page.keyboard.press("Control+k");
    for (const [text, name] of Object.entries(DAILY_TASKS)) {
      await page.getByRole("combobox", { name: "Search and commands" }).fill(text);
      await page.getByRole("option", { name }).first().waitFor();
      if (text === "static IP") await inspect(page, "search");
    }
    await page.getByRole("option", { name: DAILY_TASKS["rolling reboot"] }).click();
    await page.getByRole("dialog", { name: "Rolling reboot" }).waitFor();
    await page.keyboard.press("Escape");
  });
}
