// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

/** Fills in the Keeper's forms in a browser, while a colleague changes the same objects. @module */

import { deepStrictEqual, doesNotMatch, strictEqual } from "node:assert/strict";
import { listMissingPrograms } from "../../lab/services/services.ts";
import { ended, serviceFiles, succeeds, until } from "../keeper/agents.ts";
import { startStack } from "../keeper/harness.ts";
import { HAS_BROWSER } from "./browser.ts";
import { button, field, inspect, openKeeperPage, region, shows, signIn } from "./keeper/site.ts";

const MISSING = [...listMissingPrograms(), ...HAS_BROWSER ? [] : ["chromium"]];

const TEXT = { type: "string" };
const WORD = { ...TEXT, secret: true, vault_scope: "secret/services/app/*" };
const REFERENCE = "vault:secret/services/app/db#word";
const INPUT = {
  port: { type: "integer", default: 80 },
  word: { ...WORD, default: "none" },
  users: {
    type: "array",
    default: [],
    items: { type: "object", properties: { name: TEXT, shell: { ...TEXT, default: "sh" } } },
  },
};

function filesOf(folder: string): Record<string, string> {
  const users = "${ input.users.map(user, user.name + '=' + user.shell).join(',') }";
  const write = {
    module: "core.file.present",
    params: {
      path: `${folder}/\${ incarnation.name }`,
      content: `\${ input.port } \${ input.word } ${users}`,
    },
  };
  const health = {
    module: "core.exec.run",
    changed_when: false,
    params: { cmd: "test", args: ["!", "-e", `${folder}/broken`], read_only: true },
    failed_when: "register.self.exit_code != 0",
  };
  return serviceFiles({
    create: { create: true, input: INPUT, tasks: [write, health] },
    converge: { input: INPUT, tasks: [write] },
    rotate: {
      input: { word: WORD },
      state_changes: [{ set: "word", value: "${ input.word }" }],
      tasks: [health],
    },
  });
}

Deno.test({
  name: `the Keeper's forms keep what was typed, and a colleague's changes${
    MISSING.length > 0 ? ` (needs ${MISSING.join(", ")})` : ""
  }`,
  ignore: MISSING.length > 0,
  async fn(t) {
    await using stack = await startStack();
    const { page, addHost, faults, admin: colleague, folder, sql } = await openKeeperPage(stack);
    const read = (name: string) => Deno.readTextFileSync(`${folder}/${name}`).trim();
    const create = async (name: string, input: object) =>
      (await colleague("incarnation.create", { name, service: "app", covens: ["web"], input }))
        .apply_id;
    const run = async (scenario: string, input: object) =>
      await succeeds(
        stack,
        (await colleague("incarnation.run", { name: "one", scenario, input })).apply_id,
      );
    const hasSucceeded = () => shows(page.getByRole("status"), "Succeeded");
    const runJob = async () => {
      await sql`delete from voyages`;
      await sql`update cadences set next_run_at = now()`;
      await until(
        "the job has ended",
        async () => (await sql`select from voyages where finished_at is not null`).count,
      );
    };
    await addHost("a.test", ["web"]);
    await stack.register("app", filesOf(folder));
    await succeeds(stack, create("one", { users: [{ name: "ann" }] }));
    await succeeds(stack, create("two", {}));
    await signIn(page, stack.token);
    await page.getByRole("navigation", { name: "Main" }).waitFor();

    await t.step("converge keeps a colleague's list item, and Back keeps the input", async () => {
      await page.goto("/ui/incarnations/one/run");
      await field(page, "shell").fill("zsh");
      await field(page, "word").fill("MARKED-1");
      await field(page, "Batch size").fill("1");
      await run("converge", { users: [{ name: "ann" }, { name: "bob" }] });
      await field(page, "Check mode").check();
      await button(page, "Run in check mode").click();
      await button(page, "Apply these changes").waitFor();
      await page.goBack();
      strictEqual(await field(page, "Batch size").inputValue(), "1");
      await field(page, "Check mode").uncheck();
      await button(page, "Run").click();
      await hasSucceeded();
      strictEqual(read("one"), "80 MARKED-1 ann=zsh,bob=sh");
    });

    await t.step("a change of the same field is a conflict", async () => {
      await page.goto("/ui/incarnations/one/run");
      await field(page, "port").fill("81");
      await run("converge", { port: 82 });
      await button(page, "Run").click();
      await shows(page.getByRole("alert"), 'Another user changed "port"');
      strictEqual(await field(page, "port").inputValue(), "81");
      await inspect(page, "run-form-conflict");
      await Promise.all([page.waitForEvent("load"), button(page, "Discard my changes").click()]);
      strictEqual(await field(page, "port").inputValue(), "82");
    });

    await t.step("pages tell a reference from a value", async () => {
      stack.services.vault.secrets.set("secret/services/app/db", { word: "MARKED-vault" });
      await run("rotate", { word: REFERENCE });
      await page.goto("/ui/incarnations/one");
      await shows(region(page, "State"), `${REFERENCE} (Vault reference)`);
      await inspect(page, "state-reference");
      await button(page, "Run scenario").click();
      strictEqual(await field(page, "word").inputValue(), REFERENCE);
      strictEqual(await field(page, "word").getAttribute("type"), "text");
    });

    await t.step("a failed creation is repeated with its input", async () => {
      Deno.writeTextFileSync(`${folder}/broken`, "");
      await ended(stack, await create("three", { port: 83, word: "MARKED-2" }));
      Deno.removeSync(`${folder}/broken`);
      await colleague("incarnation.unlock", { name: "three", reason: "seen" });
      await page.goto("/ui/incarnations/three");
      await page.getByText("The scenario create has not finished").waitFor();
      await button(page, "Run scenario").click();
      strictEqual(await field(page, "Scenario").inputValue(), "create");
      await field(page, "port").fill("84");
      await button(page, "Run").click();
      await hasSucceeded();
      strictEqual(read("three"), "84 MARKED-2");
    });

    await t.step("a new schedule keeps its input when the targets change", async () => {
      await page.goto("/ui/new-schedule");
      await field(page, "Action").selectOption("scenario");
      await field(page, "Service").selectOption("app");
      await field(page, "port").fill("85");
      await field(page, "word").fill("MARKED-3");
      await Promise.all([
        page.waitForResponse("**/incarnations/three/scenarios"),
        field(page, "Only these incarnations").fill("two, three"),
      ]);
      strictEqual(await field(page, "port").inputValue(), "85");
      await field(page, "Name").fill("nightly");
      await button(page, "Create").click();
      await shows(region(page, "Input"), /85.*REDACTED/);
    });

    await t.step("an edit changes only its fields, and drops a removed target", async () => {
      const cadence_id = "nightly";
      await colleague("incarnation.destroy", { name: "three", allow_destroy: true });
      await runJob();
      await page.getByText("Jobs skip three").waitFor();
      await shows(region(page, "Jobs"), "1 of 2 succeeded, 1 skipped");
      await inspect(page, "schedule-removed-target");
      await button(page, "Edit").click();
      await field(page, "Name").fill("renamed");
      await field(page, "Only these incarnations").fill("two");
      await field(page, "port").fill("86");
      await colleague("cadence.update", {
        cadence_id,
        schedule_kind: "cron",
        cron_expr: "0 2 29 2 *",
      });
      await inspect(page, "edit-schedule");
      await button(page, "Save").click();
      await shows(page.locator(".page-head"), /renamed.*0 2 29 2/s);
      await runJob();
      strictEqual(read("two"), "86 MARKED-3");
      doesNotMatch(await page.content(), /MARKED/);
      await button(page, "Edit").click();
      await field(page, "Repeat").selectOption("interval");
      await button(page, "Save").click();
      await shows(page.locator(".page-head"), "Every hour");
    });

    await t.step("drift shows on the host's page, and in the filter of runs", async () => {
      await colleague("incarnation.check-drift", { name: "one" });
      await page.goto("/ui/hosts/a.test");
      await shows(region(page, "Runs").getByRole("row"), /Drift check\s*Drifted/);
      await page.goto("/ui/runs");
      await field(page, "Status").selectOption("drifted");
      await page.locator('[role=grid][aria-label=Runs][aria-rowcount="2"]').waitFor();
    });

    await t.step("an operator with a scope is told what the page leaves out", async () => {
      const permissions = ["cadence.*", "incarnation.* on incarnation=one"];
      await colleague("role.create", { name: "dev", permissions });
      const { jwt } = await colleague("operator.create", { aid: "dev", roles: ["dev"] });
      await button(page, "admin").click();
      await page.getByRole("menuitem", { name: "Sign out" }).click();
      await signIn(page, jwt);
      await button(page, "dev").waitFor();
      await page.goto("/ui/schedules/renamed");
      await page.getByText("The jobs have targets that your permissions do not cover").waitFor();
      await shows(region(page, "Input"), "It is not shown");
      await inspect(page, "schedule-scoped");
    });
    deepStrictEqual(faults, []);
  },
});
