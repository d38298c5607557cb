// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser steps that create an incarnation, run its scenarios, and recover from failures. @module */

import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import type { Locator, Page } from "playwright-core";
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

function grid(page: Page): Locator {
  return page.getByRole("grid", { name: "Results by host and task" });
}

function hostRow(page: Page, sid: string): Locator {
  return grid(page).getByRole("row").filter({ hasText: sid });
}

function hasStatus(page: Page, status: string): Promise<void> {
  return shows(page.getByRole("status"), status);
}

/** Waits until a field is marked as invalid, with a description. */
async function isRefused(page: Page, label: string, rule: string): Promise<void> {
  const id = await field(page, label).and(page.locator("[aria-invalid=true]")).getAttribute(
    "aria-describedby",
  );
  await shows(page.locator(`[id="${id}"]`), rule);
}

async function startDeploy(page: Page): Promise<void> {
  await page.goto("/ui/incarnations/shop/run?scenario=deploy");
  await button(page, "Run").click();
  for (const sid of SIDS) await shows(hostRow(page, sid), /Running\s*Changed/);
}

export async function createsIncarnation(
  { page, folder, registerShop, admin }: Site,
): Promise<void> {
  await registerShop();
  await page.goto("/ui/incarnations");
  await shows(region(page, "Get started"), /7 hosts registered.*1 service registered/);
  await button(page, "Choose a service and hosts").click();
  await field(page, "Name").fill("shop prod");
  await field(page, "Covens").fill("Web, ");
  await page.getByText("3 hosts with all these covens").waitFor();
  await field(page, "root").fill(`${folder}/hosts`);
  await button(page, "Create").click();
  await isRefused(page, "Name", "Must be a name such as");
  await inspect(page, "create");
  await field(page, "Name").fill("shop");
  await page.keyboard.press("Enter");
  await hasStatus(page, "Succeeded");
  for (const sid of SIDS) ok(Deno.statSync(`${folder}/hosts/${sid}`).isDirectory);
  await admin("incarnation.traits-set", { name: "shop", traits: { team: HOSTILE } });
  await page.getByRole("link", { name: "shop", exact: true }).click();
  await shows(region(page, "Details"), `team=${SHOWN}`);
  // The state has no text yet, so a drift check asks for it.
  await button(page, "Check drift").click();
  await field(page, "text").fill("Open");
  await button(page, "Check drift").click();
  await hasStatus(page, "Drifted");
}

export async function checksAndApplies({ page, folder }: Site): Promise<void> {
  const notice = `${folder}/hosts/${SIDS[1]}/notice.txt`;
  await page.goto("/ui/incarnations/shop");
  await button(page, "Run scenario").click();
  await field(page, "text").fill(`Sale ${HOSTILE}`);
  await field(page, "Check mode").check();
  await button(page, "Run in check mode").click();
  await hasStatus(page, "Succeeded");
  await button(page, "Would change 3").waitFor();
  await grid(page).focus();
  for (const key of ["ArrowDown", "ArrowDown", "ArrowRight", "Enter"]) {
    await page.keyboard.press(key);
  }
  const result = region(page, "Write the notice");
  await shows(result.getByRole("group", { name: "Diff" }), `+Sale ${SHOWN}`);
  await result.getByRole("link", { name: SIDS[1] }).waitFor();
  await inspect(page, "run-check-mode");
  await page.keyboard.press("ArrowRight");
  await shows(region(page, "Write a page [0]"), "+home");
  await rejects(Deno.stat(notice), Deno.errors.NotFound);
  await button(page, "Apply these changes").click();
  await button(page, "Changed 3").waitFor();
  strictEqual(Deno.readTextFileSync(notice), `Sale ${HOSTILE}\n`);
}

export async function findsDrift({ page, folder }: Site): Promise<void> {
  const notice = `${folder}/hosts/${SIDS[1]}/notice.txt`;
  Deno.writeTextFileSync(notice, "Edited by hand\n");
  await page.goto("/ui/incarnations/shop");
  await shows(region(page, "State"), `Sale ${SHOWN}`);
  await button(page, "Check drift").click();
  await hasStatus(page, "Drifted");
  await page.keyboard.press("Escape");
  await shows(
    region(page, "Drift"),
    /1 host has drifted, 2 hosts match the state.*-Edited by hand/s,
  );
  await shows(region(page, "Hosts"), /web-3.example.org\s*Online/);
  await inspect(page, "incarnation-drift");
  await button(page, "State history").click();
  await shows(page.getByRole("dialog").locator("ins"), '"text": "Sale <img');
  await page.keyboard.press("Escape");
  await openMenuItem(page, "Incarnations");
  await shows(page.getByRole("row"), /shop\s*Drifted/);
  await page.getByRole("link", { name: "Drifted 1" }).waitFor();
  await inspect(page, "incarnations");
  await page.goto("/ui/incarnations/shop");
  await button(region(page, "Drift"), "Fix drift").click();
  await field(page, "Limit to hosts").waitFor();
  const form = page.url();
  await page.goBack();
  await page.getByRole("link", { name: "Open the check" }).click();
  await grid(page).waitFor();
  await button(page, "Fix drift").click();
  await page.waitForURL(form);
  await field(page, "Limit to hosts").fill("web-2*");
  await button(page, "Run").click();
  await page.getByText("The run left out hosts or tasks").waitFor();
  await button(page, "All hosts 1").waitFor();
  strictEqual(Deno.readTextFileSync(notice), `Sale ${HOSTILE}\n`);
}

export async function fillsEveryInput({ page, folder, admin }: Site): Promise<void> {
  const word = "correct horse battery";
  await page.goto("/ui/incarnations/shop/run");
  await field(page, "Scenario").selectOption("configure");
  await field(page, "workers").fill("65");
  await field(page, "ratio").fill("half");
  await field(page, "tls").check();
  await field(page, "admin_word").and(page.locator("[type=password][autocomplete=new-password]"))
    .waitFor();
  await field(page, "admin_word").fill("vault:secret/other#word");
  for (const name of ["Add to users", "Add to users", "Set limits", "Add a key to limits"]) {
    await button(page, name).click();
  }
  await field(page, "email").first().fill("ann@example.org");
  await field(page, "admin").first().selectOption("true");
  await field(page, "limits key 1").fill("files");
  await field(page, "limits value 1").fill("1.5");
  await button(page, "Run").click();
  const rules = {
    domain: "Is required",
    workers: "Must be at most 64",
    ratio: "Must be of type number",
    certificate: "Is required when input.tls",
    admin_word: 'Cannot refer to "secret/other"',
    "limits value 1": "Must be of type integer",
  };
  for (const [label, rule] of Object.entries(rules)) await isRefused(page, label, rule);
  await shows(page.getByRole("group", { name: "users 2" }), "Is required");
  await field(page, "domain").and(page.locator(":focus")).waitFor();
  await inspect(page, "run-form");
  await button(page, "Run").focus();
  await field(page, "limits value 1").focus();
  await inspect(page, "run-form-lists");
  await button(page, "Remove users 2").click();
  await button(page, "Multi-line certificate").click();
  const valid = {
    domain: "shop.example.org",
    workers: "4",
    ratio: "0.5",
    certificate: "one\ntwo\n",
    admin_word: word,
    "limits value 1": "1024",
  };
  for (const [label, text] of Object.entries(valid)) await field(page, label).fill(text);
  await field(page, "level").selectOption("debug");
  await button(page, "Run").click();
  await hasStatus(page, "Succeeded");
  deepStrictEqual((await admin("run.list")).items[0].input, {
    domain: "shop.example.org",
    ratio: 0.5,
    tls: true,
    certificate: "one\ntwo\n",
    level: "debug",
    admin_word: "REDACTED",
    users: [{ email: "ann@example.org", admin: true }],
    limits: { files: 1024 },
  });
  strictEqual(Deno.readTextFileSync(`${folder}/hosts/${SIDS[0]}/word.txt`), word);
  await hostRow(page, SIDS[0]).getByRole("gridcell").click();
  await shows(region(page, "Write the word"), "the diff contains a secret");
  ok(!(await page.content()).includes(word));
}

export async function followsAndUnlocks({ page, folder }: Site): Promise<void> {
  Deno.writeTextFileSync(`${folder}/${SIDS[2]}.broken`, `disk full ${HOSTILE}\n`);
  await startDeploy(page);
  await grid(page).getByRole("columnheader", { name: `Fetch ${SHOWN}` }).waitFor();
  await hostRow(page, SIDS[0]).getByRole("gridcell").click();
  const stream = (name: string) => page.getByRole("group", { name: `Standard ${name}` });
  await shows(stream("output"), `got ${SIDS[0]} password=REDACTED`);
  await shows(stream("error"), "slow");
  await inspect(page, "run-live");
  await page.context().setOffline(true);
  await shows(page.getByRole("alert"), "The Keeper does not answer");
  Deno.writeTextFileSync(`${folder}/shop.go`, "");
  await page.context().setOffline(false);
  await hasStatus(page, "Failed");
  await hostRow(page, SIDS[0]).getByRole("gridcell").nth(1).click();
  await shows(region(page, "Wait for the load balancer"), /The task has no_log/);
  strictEqual(await stream("output").count(), 0);
  await button(page, "Show failure").click();
  await shows(stream("output"), `disk full ${SHOWN}`);
  await button(page, "Unlock").waitFor();
  await inspect(page, "run-failed");
  await page.goto("/ui/incarnations/shop/run");
  await button(page, "Run").and(page.getByTitle("shop is locked")).waitFor();
  await page.getByRole("link", { name: "shop", exact: true }).click();
  await page.getByText("A failed run has locked this incarnation").waitFor();
  await button(page, "Unlock").click();
  await field(page, "Reason").fill(`Freed ${HOSTILE}`);
  await inspect(page, "unlock");
  await page.keyboard.press("Enter");
  // The earlier repair was limited to one host, and an unlock does not end drift.
  await shows(page.locator(".page-head"), "Drifted");
}

export async function cancelsAndRetries({ page, folder }: Site): Promise<void> {
  for (const name of ["shop.go", `${SIDS[2]}.broken`]) Deno.removeSync(`${folder}/${name}`);
  await startDeploy(page);
  await button(page, "Cancel run").click();
  await button(page.getByRole("dialog"), "Cancel run").click();
  await hasStatus(page, "Canceled");
  Deno.writeTextFileSync(`${folder}/shop.go`, "");
  await button(page, "Retry failed run").click();
  await field(page, "Reason").fill("The load balancer is back");
  await page.keyboard.press("Enter");
  await hasStatus(page, "Succeeded");
  await openMenuItem(page, "Runs");
  await shows(page.getByRole("row"), /deploy\s*shop\s*Canceled/);
  await inspect(page, "runs");
  await field(page, "Status").selectOption("Failed");
  await page.locator('[role=grid][aria-rowcount="2"]').waitFor();
}

/** The results are written to the database, as the driver of a run does. No agent takes part. */
export async function showsLargeRun({ page, sql }: Site): Promise<void> {
  const run = "0".repeat(26);
  const report = (from: number, to: number) =>
    sql`insert into task_results
      (run, sid, plan_index, name, module, place, status, attempts, notes, diff)
    select run, sid, task, 'Configure part ' || task, 'core.file.present', 'main.yml:' || task,
      case when task = 29 and sid = 'node-0777.example.org' then 'failed'
        when task % 7 = 3 then 'skipped' when hashtext(sid || task) % 9 = 0 then 'changed' else 'ok' end,
      1, array['part ' || task || ' on ' || sid], ''
    from generate_series(${from}::int, ${to}::int) task, run_hosts where run = ${run} order by task`;
  await sql`insert into runs (apply_id, kind, incarnation, service, scenario, ref, commit, is_dry, input, driver_until)
    values (${run}, 'scenario', 'shop', 'shop', 'converge', 'main', '', false, '{}', now() + interval '1 day')`;
  await sql`insert into run_hosts (run, sid)
    select ${run}, 'node-' || lpad(host::text, 4, '0') || '.example.org' from generate_series(1, 1000) host`;
  await report(0, 14);
  await page.goto(`/ui/incarnations/shop/runs/${run}`);
  await grid(page).and(page.locator('[aria-rowcount="1001"][aria-colcount="16"]')).waitFor();
  await report(15, 29);
  await button(page, "Failed 1").waitFor();
  await button(page, "Running 999").waitFor();
  await inspect(page, "run-large");
  await grid(page).focus();
  for (const key of ["Control+End", "Enter"]) await page.keyboard.press(key);
  await shows(region(page, "Configure part 29"), "part 29 on node-1000.example.org");
  ok(await grid(page).getByRole("gridcell").count() < 1500);
  await button(page, "Failed 1").click();
  await shows(grid(page).and(page.locator('[aria-rowcount="2"]')), "node-0777");
  await page.goto("/ui/runs");
  await sql`delete from runs where apply_id = ${run}`;
}
