// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Checks out each release from git, lets its Keeper and agent fill a database, and upgrades that. */

import assert from "node:assert/strict";
import { listMissingPrograms } from "../../lab/services/services.ts";
import { programOf, RELEASES, releaseTest } from "../state/release.ts";
import { runProgram } from "../support/run_program.ts";
import { readFolder, soulDocument, startAgent, succeeds, until, untilOnline } from "./agents.ts";
import { type Stack, startStack } from "./harness.ts";
import { assertSameReply, upgradeDatabase, useEmptyDatabase } from "./old_database.ts";
import { type Ask, byRest, type Reply } from "./operator.ts";
import { startKeeperProcess, startProcess } from "./processes.ts";

const [SID, PASSWORD] = ["old.test", "MARKED-333"];

/** The operations whose replies the upgrade must keep, with their input. */
const READS: Readonly<Record<string, Record<string, string>>> = {
  "incarnation.list": {},
  "incarnation.get": { name: "hello" },
  "incarnation.history": { name: "hello" },
  "operator.list": {},
  "role.list": {},
  "run.list": {},
  "service.list": {},
  "soul.list": {},
};

async function createIncarnation(stack: Stack, source: string, admin: Ask): Promise<void> {
  const git = await stack.commit("hello", readFolder(`${source}/docs/examples/hello`));
  await admin("service.register", { name: "hello", git, ref: "main" });
  const input = { root: `${stack.folder}/site`, title: "Shop", password: PASSWORD };
  await admin("incarnation.create", { name: "hello", service: "hello", covens: ["old"], input });
  await until(
    "the incarnation is ready",
    async () => (await admin("incarnation.get", { name: "hello" })).status === "ready",
  );
}

/** Runs the release, and returns the token of its operator and its replies. */
async function fillDatabase(stack: Stack, source: string, overrides: object) {
  const program = programOf(source);
  const batuta = (args: string[], env = {}) =>
    runProgram(program[0], [...program.slice(1), ...args], { env });
  const [keeperFile, soulFile, tokenFile] = [
    `${source}/keeper.yml`,
    `${source}/soul.yml`,
    `${source}/token`,
  ];
  Deno.writeTextFileSync(keeperFile, stack.document("old"));
  await batuta([
    "keeper",
    "init",
    "--archon=admin",
    `--config=${keeperFile}`,
    `--jwt-file=${tokenFile}`,
  ]);
  const token = Deno.readTextFileSync(tokenFile).trim();
  const keeper = await startKeeperProcess(stack, "old", overrides, program);
  const admin = byRest(keeper.url, token);
  const host = await admin("soul.create", { sid: SID, covens: ["old"], transport: "agent" });
  Deno.writeTextFileSync(soulFile, soulDocument(stack, SID, [keeper.ports]));
  await batuta(["soul", "init", "--config", soulFile], {
    SOUL_BOOTSTRAP_TOKEN: host.bootstrap_token,
  });
  const agent = startProcess(stack, [...program, "soul", "run", "--config", soulFile]);
  await until("the host has facts", () => admin("soul.soulprint", { sid: SID }).catch(() => false));
  await createIncarnation(stack, source, admin);
  await agent.end("SIGTERM");
  const replies = new Map<string, Reply>();
  for (const [name, input] of Object.entries(READS)) replies.set(name, await admin(name, input));
  await keeper.end("SIGTERM");
  return { token, replies };
}

for (const [version, commit] of Object.entries(RELEASES)) {
  await releaseTest(commit, async (source, t) => {
    const missing = listMissingPrograms().join(", ");
    if (missing) return void await t.step({ name: `needs ${missing}`, ignore: true, fn() {} });
    await using stack = await startStack();
    const dsn = await useEmptyDatabase(stack);
    const withoutUi = version === "0.1.0" ? {} : { ui: { enabled: false } };
    const { token, replies } = await fillDatabase(stack, source, withoutUi);
    const { fleet, url } = await upgradeDatabase(stack, dsn, 15);
    const admin = byRest(url, token);

    await t.step("the old token reads what the release returned", async () => {
      for (const [name, input] of Object.entries(READS)) {
        await assertSameReply(admin, name, input, replies.get(name));
      }
    });
    await t.step("the host keeps its certificate, and a run gets the sealed input", async () => {
      startAgent(stack, soulDocument(stack, SID, [fleet.ports]));
      await untilOnline(fleet, SID);
      const file = `${stack.folder}/site/private/password`;
      Deno.removeSync(file);
      const run = { name: "hello", scenario: "create", reuse_input: true };
      await succeeds(fleet, (await admin("incarnation.run", run)).apply_id);
      assert.equal(Deno.readTextFileSync(file).trim(), PASSWORD);
    });
  }, "the Keeper's database");
}
