// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

/** Checks, applies and repairs an incarnation with nested secrets in a browser, over TLS. @module */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { createAuthority } from "../../lab/services/authority.ts";
import { listMissingPrograms } from "../../lab/services/services.ts";
import { ended, serviceFiles, succeeds, until } from "../keeper/agents.ts";
import { filesOf } from "../keeper/checks_model.ts";
import { startStack } from "../keeper/harness.ts";
import { byRest } from "../keeper/operator.ts";
import { TIMINGS } from "../keeper/site.ts";
import { HAS_BROWSER } from "./browser.ts";
import { button, field, inspect, openKeeperPage, region, shows, signIn } from "./keeper/site.ts";

const MISSING = [...listMissingPrograms(), ...HAS_BROWSER ? [] : ["chromium"]];

Deno.test({
  name: `the web interface applies what it showed, over TLS${
    MISSING.length > 0 ? ` (needs ${MISSING.join(", ")})` : ""
  }`,
  ignore: MISSING.length > 0,
  async fn(t) {
    await using stack = await startStack();
    const [{ folder, sql }, name] = [stack, "shop"];
    const issued = await (await createAuthority()).issueLoopback();
    const tls = { cert: `${folder}/api.crt`, key: `${folder}/api.key` };
    Deno.writeTextFileSync(tls.cert, issued.cert);
    Deno.writeTextFileSync(tls.key, issued.key);
    const { page, addHost, faults } = await openKeeperPage(stack, tls);
    const { url } = await stack.startKeeper("plain", TIMINGS);
    const colleague = byRest(url, stack.token);
    const converge = async (input: object) =>
      (await colleague("incarnation.run", { name, scenario: "converge", input })).apply_id;
    const read = (file: string) => Deno.readTextFileSync(`${folder}/shop.a.test.${file}`).trim();
    const openForm = () => page.goto("/ui/incarnations/shop/run");
    const hasSucceeded = () => shows(page.getByRole("status"), "Succeeded");
    const check = async () => {
      await field(page, "Check mode").check();
      await button(page, "Run in check mode").click();
      await button(page, "Apply these changes").waitFor();
    };
    await addHost("a.test", ["web"]);
    await stack.register(name, filesOf(folder, name, 1));
    const users = [{ name: "ann", word: "MARKED-ann" }, { name: "bob", word: "MARKED-bob" }];
    const input = { port: 81, db: { host: "one", word: "MARKED-1" }, users };
    const created = { name, service: name, covens: ["web"], input };
    await succeeds(stack, (await colleague("incarnation.create", created)).apply_id);
    await signIn(page, stack.token);
    await page.getByRole("navigation", { name: "Main" }).waitFor();
    match(page.url(), /^https:/);

    await t.step("an edit keeps the secrets beside it", async () => {
      await openForm();
      await field(page, "host").fill("two");
      for (const text of ["typo", ""]) await field(page, "word").first().fill(text);
      await button(page, "Remove users 1").click();
      await inspect(page, "run-form-secrets");
      await button(page, "Run").click();
      await hasSucceeded();
      deepStrictEqual([read("word"), read("users")], ["word MARKED-1", "users bob=MARKED-bob"]);
      await openForm();
      await button(page, "Clear word").last().click();
      await button(page, "Run").click();
      await hasSucceeded();
      deepStrictEqual([read("word"), read("users")], ["word MARKED-1", "users bob="]);
    });

    await t.step("a check is applied with its new secret and its commit", async () => {
      await openForm();
      await field(page, "word").first().fill("MARKED-2");
      await check();
      await stack.commit(name, filesOf(folder, name, 3));
      await button(page, "Apply these changes").click();
      await button(page, "Changed 1").waitFor();
      await hasSucceeded();
      deepStrictEqual([read("word"), read("conf")], [
        "word MARKED-2",
        "release 1, port 81, host two",
      ]);
      doesNotMatch(await page.content(), /MARKED/);
    });

    await t.step("a colleague's run outdates a check", async () => {
      await openForm();
      await field(page, "port").fill("82");
      await check();
      await succeeds(stack, converge({ db: { host: "three" } }));
      await button(page, "Apply these changes").click();
      await shows(page.getByRole("alert"), /has used "shop" since: check again/);
      await page.getByText("This check is outdated").waitFor();
    });

    await t.step("a later run outdates a drift check, and its repair", async () => {
      Deno.writeTextFileSync(`${folder}/shop.a.test.conf`, "edited\n");
      const { apply_id } = await colleague("incarnation.check-drift", { name });
      await succeeds(stack, converge({ port: 83 }));
      await page.goto(`/ui/incarnations/shop/runs/${apply_id}`);
      await page.getByText("This check is outdated").waitFor();
      strictEqual(await button(page, "Fix drift").count(), 0);
      await colleague("incarnation.check-drift", { name });
      Deno.writeTextFileSync(`${folder}/broken`, "");
      await ended(stack, await converge({ port: 84 }));
      Deno.removeSync(`${folder}/broken`);
      await page.goto("/ui/incarnations/shop");
      await button(page, "Unlock").click();
      await field(page, "Reason").fill(" ");
      await page.keyboard.press("Enter");
      await shows(page.getByRole("alert"), "Reason: must not be empty");
      await field(page, "Reason").fill("seen");
      await page.keyboard.press("Enter");
      await shows(page.locator(".page-head"), "Drifted");
      await shows(region(page, "Drift"), "The last check is outdated");
    });

    await t.step("a lost reply is not reported as a refusal", async () => {
      await openForm();
      await page.route("**/scenarios/converge", (route) => route.abort(), { times: 1 });
      await button(page, "Run").click();
      await shows(page.getByRole("alert"), "may have carried out the request");
    });

    await t.step("a schedule shows its input and a skipped time, and is taken over", async () => {
      await colleague("role.create", { name: "ops", permissions: ["cadence.*", "incarnation.*"] });
      const { jwt } = await colleague("operator.create", { aid: "former", roles: ["ops"] });
      const former = byRest(url, jwt);
      const { cadence_id } = await former("cadence.create", {
        name: "nightly",
        kind: "scenario",
        scenario_name: "converge",
        target: { service: name },
        input: { db: { host: "four", word: "MARKED-3" } },
        schedule_kind: "interval",
        interval_seconds: 86_400,
      });
      await sql`insert into voyages
          (voyage_id, cadence_id, recipe, scope_size, batch_size, status, started_by, driver_until)
        select ${
        "0".repeat(26)
      }, cadence_id, recipe, 1, 1, 'running', run_as, now() + interval '1 day'
        from cadences`;
      await sql`update cadences set next_run_at = now()`;
      const get = () => colleague("cadence.get", { cadence_id });
      await until("a time is skipped", async () => (await get()).last_skipped);
      await colleague("operator.revoke", { aid: "former" });
      await page.goto("/ui/schedules");
      await shows(page.getByRole("row"), /nightly.*Running/);
      await page.getByRole("link", { name: "nightly" }).click();
      await shows(region(page, "Input"), /four.*REDACTED/);
      await button(page, "Edit").click();
      await field(page, "port").fill("85");
      await button(page, "Save").click();
      await shows(page.getByRole("alert"), /belongs to "former"/);
      await field(page, "word").fill("MARKED-4");
      await button(page, "Save").click();
      await shows(region(page, "Input"), "85");
      strictEqual((await get()).run_as_aid, "admin");
    });

    await t.step("the lists count, filter and name things as the other pages do", async () => {
      await sql`update incarnations set status = 'ready', drift_check = 'unchecked'`;
      await page.goto("/ui/incarnations");
      for (const name of ["Ready 0", "Unchecked 1"]) {
        await page.getByRole("link", { name }).waitFor();
      }
      await page.goto("/ui/hosts?coven=web!");
      await page.getByText(/^Coven: must be/).waitFor();
      await page.setViewportSize({ width: 390, height: 850 });
      await page.goto("/ui/audit?q=schedule.created");
      await shows(page.getByRole("row"), /schedule.created\s*former/);
    });

    await t.step("the forms run an unmarked create scenario, and keep the input", async () => {
      const input = {
        port: { type: "integer", default: 80 },
        tls: { type: "boolean", default: true },
        sizes: {
          type: "object",
          additional_properties: { type: "integer" },
          default: { a: 1, b: 2 },
        },
      };
      const content = "${ input.port } ${ input.sizes.map(key, key).join('') }";
      const params = { path: `${folder}/shop.a.test.app`, content };
      const create = { input, tasks: [{ module: "core.file.present", params }] };
      await stack.register("app", serviceFiles({ create, converge: create }));
      await page.setViewportSize({ width: 1360, height: 850 });
      await page.goto("/ui/new-incarnation");
      await field(page, "Service").selectOption("app");
      await field(page, "Name").fill("app");
      await field(page, "port").fill("81");
      await field(page, "Covens").fill("wbe");
      await button(page, "Create").click();
      await shows(page.getByRole("alert"), "No host is selected");
      await inspect(page, "create-without-hosts");
      await field(page, "Covens").fill("web");
      await button(page, "Create").click();
      await hasSucceeded();
      strictEqual(read("app"), "81 ab");
      await page.goto("/ui/incarnations/app/run?scenario=converge");
      await button(page, "Remove sizes entry 1").click();
      await button(page, "Run").click();
      await hasSucceeded();
      strictEqual(read("app"), "81 b");
      await page.goto("/ui/new-schedule");
      await field(page, "Action").selectOption("scenario");
      await field(page, "Service").selectOption("app");
      await field(page, "Name").fill("app");
      strictEqual(await field(page, "port").inputValue(), "");
      await inspect(page, "schedule-of-converge");
      await button(page, "Create").click();
      await shows(region(page, "Input"), "No input is given");
    });
    deepStrictEqual(faults, []);
  },
});
