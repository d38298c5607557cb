// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert";
import { existsSync } from "node:fs";
import { createIncarnation } from "../../soulstack/keeper/incarnations/create.ts";
import { checkDrift } from "../../soulstack/keeper/incarnations/drift.ts";
import {
  cancelRun,
  destroyIncarnation,
  rerunLast,
  runScenario,
  unlock,
} from "../../soulstack/keeper/incarnations/operate.ts";
import { upgradeIncarnation } from "../../soulstack/keeper/incarnations/upgrade.ts";
import {
  addHost,
  ADMIN,
  dumpRows,
  ended,
  FAST_TIMINGS,
  GATE,
  incarnationState,
  serviceFiles,
  shell,
  succeeds,
  until,
} from "./agents.ts";
import { stackTest } from "./harness.ts";

const TEXT = { text: { type: "string", required: true } };
const DONE = [{ set: "done", value: true }];

function onKeeper(module: string, params: object, keys: object = {}) {
  return { name: module, on: "keeper", module, params, ...keys };
}

function filesIn(folder: string, manifest: object = {}) {
  const write = (content: string, keys: object = {}) => ({
    name: "write",
    module: "core.file.present",
    params: { path: `${folder}/\${ incarnation.name }.\${ soulprint.self.sid }`, content },
    ...keys,
  });
  const creating = (tasks: object[], more: object = {}) => ({
    create: true,
    state_changes: DONE,
    tasks,
    ...more,
  });
  return serviceFiles({
    write: creating(
      [shell("probe", folder, 'test ! -e "$I.$H.broken"'), write("${ input.text }")],
      { input: TEXT, state_changes: [{ set: "text", value: "${ input.text }" }] },
    ),
    converge: { input: TEXT, tasks: [write("${ input.text }")] },
    destroy: { tasks: [shell("remove", folder, 'rm "$I.$H"')] },
    slow: creating([shell("gate", folder, GATE, { on: ["db"] }), write("after")]),
    choose: creating([
      shell("ask", folder, 'printf "$H\\0"', { on: ["web"], register: "who" }),
      write("chosen", { on: ["web"], where: "register.who.stdout.startsWith('b')" }),
    ]),
    secrets: creating([
      write("${ input.text } ${ vault('secret/app/' + soulprint.self.sid + '#word') }"),
      shell("tell", folder, 'cat "$I.$H"', { register: "told" }),
      shell("gate", folder, GATE),
    ], {
      input: { text: { type: "string", secret: true } },
      state_changes: [{ set: "url", value: "db://${ input.text }@host" }, {
        set: "users",
        value: "${ {input.text: 1} }",
      }],
    }),
    reuse: { tasks: [write("${ state.url }"), shell("tell", folder, 'cat "$I.$H"; false')] },
    generate: creating([
      onKeeper("core.vault.kv-present", {
        targets: [{ path: "secret/app/made" }],
        policy: { charset: "hex", length: 20 },
      }),
      onKeeper("core.vault.kv-read", { path: "secret/app/made" }, { register: "read" }),
      write("${ vault('secret/app/made#password') } ${ register.read.data.other }"),
    ]),
    grow: creating([
      onKeeper("core.soul.registered", {
        sid: ["A.test", "c.test"],
        coven: ["grown"],
        refresh_soulprint: true,
        await_online: true,
        await_timeout: "1m",
      }),
      write("${ incarnation.host_count } ${ soulprint.self.covens[1] }"),
    ]),
    cloud: creating([onKeeper("core.cloud.created", { provider: "sky" })]),
    pry: creating([write("${ vault('secret/keeper/seal-key#key') }")]),
  }, manifest);
}

stackTest("runs over three agents and two Keepers", async (stack, t) => {
  const { folder, sql, services: { vault } } = stack;
  const [{ fleet }, { fleet: other }] = await Promise.all([
    stack.startKeeper("one", FAST_TIMINGS),
    stack.startKeeper("two", FAST_TIMINGS),
  ]);
  await stack.register("app", filesIn(folder));
  await Promise.all([
    addHost(stack, fleet, "a.test", ["all", "web"]),
    addHost(stack, other, "b.test", ["all", "web"]),
    addHost(stack, other, "c.test", ["all", "db"]),
  ]);
  const create = (name: string, create_scenario = name, input = {}, covens = ["all"]) =>
    createIncarnation(fleet, ADMIN, { name, service: "app", create_scenario, input, covens });
  const written = (name: string) =>
    [..."abc"].map((host) => `${folder}/${name}.${host}.test`).map((path) =>
      existsSync(path) ? Deno.readTextFileSync(path) : "-"
    );
  const touch = (name: string) => Deno.writeTextFileSync(`${folder}/${name}`, "");
  const began = (name: string) =>
    until("the gate is reached", () => existsSync(`${folder}/${name}.c.test.began`));

  await t.step(
    "S1 S4 S8 S16 S17 S28 S35 S41 S42: a scenario from Git writes files on the hosts of both instances, then stores the state",
    async () => {
      await succeeds(stack, create("site", "write", { text: "hello" }));
      deepStrictEqual(written("site"), ["hello", "hello", "hello"]);
      deepStrictEqual(await incarnationState(stack, "site"), ["ready", { text: "hello" }]);
      strictEqual((await sql`select from task_results where status = 'changed'`).count, 6);
      strictEqual((await sql`select from state_history`).count, 1);
    },
  );
  await t.step(
    "S46: invalid input, hosts or secrets reject a run, and nothing is stored",
    async () => {
      await rejects(
        create("bad", "write", { text: 1, txet: 2 }),
        /(?=.*\$\.text must)(?=.*\$\.txet is not)/s,
      );
      await rejects(create("bad", "slow", {}, ["nobody"]), /no_hosts/);
      await rejects(
        create("bad", "secrets", { text: "x-y-z" }),
        /no secret "secret\/app\/a.test#word"/,
      );
      await rejects(create("pry"), /reserved for the Keeper/);
      await rejects(create("site", "slow"), /already/);
      strictEqual((await sql`select from runs`).count, 1);
    },
  );
  await t.step(
    "S43 S52 S55 S56: a failed task locks the incarnation and stores no state, and the run can be repeated",
    async () => {
      touch("site.b.test.broken");
      const end = await ended(
        stack,
        await runScenario(other, ADMIN, "site", "write", { input: { text: "new" } }),
      );
      strictEqual(end.hosts, "success failed success");
      match(end.error, /"probe" failed on b.test: .*main.yml:1:\d+.*exit code is 1/);
      deepStrictEqual(await incarnationState(stack, "site"), ["error_locked", { text: "hello" }]);
      deepStrictEqual(written("site"), ["hello", "hello", "hello"]);
      await rejects(runScenario(fleet, ADMIN, "site", "slow"), /is locked.*unlock/);
      Deno.removeSync(`${folder}/site.b.test.broken`);
      await succeeds(stack, rerunLast(fleet, ADMIN, "site", "fixed"));
      deepStrictEqual(await incarnationState(stack, "site"), ["ready", { text: "new" }]);
    },
  );
  await t.step(
    "S21 S53 S54: all hosts wait for the slowest host, while an instance is added",
    async () => {
      const run = await create("slow");
      await began("slow");
      const third = await stack.startKeeper("three");
      await until(
        "the run says why it waits",
        async () => (await sql`select from runs where waiting = 'waiting for c.test'`).count,
      );
      deepStrictEqual([written("slow"), await incarnationState(stack, "slow")], [["-", "-", "-"], [
        "applying",
        {},
      ]]);
      await rejects(runScenario(third.fleet, ADMIN, "slow", "slow"), /wait for run/);
      touch("slow.go");
      await succeeds(stack, run);
      deepStrictEqual(written("slow"), ["after", "after", "after"]);
      await third.close();
    },
  );
  await t.step(
    "S56: only one of several concurrent runs starts; cancelling it locks the incarnation until it is unlocked",
    async () => {
      const tries = await Promise.allSettled(
        [fleet, other, fleet, other].map((each) => runScenario(each, ADMIN, "site", "slow")),
      );
      const [run = "", ...more] = tries.flatMap((each) =>
        each.status === "fulfilled" ? each.value : []
      );
      deepStrictEqual(more, []);
      await began("site");
      await cancelRun(fleet, ADMIN, run);
      strictEqual((await ended(stack, run)).status, "cancelled");
      strictEqual((await unlock(other, ADMIN, "site", "seen")).previous_status, "error_locked");
      await rejects(unlock(other, ADMIN, "site", "again"), /not locked/);
    },
  );
  await t.step(
    "S37: hosts are selected by coven and by the result of an earlier task",
    async () => {
      strictEqual((await succeeds(stack, create("choose"))).hosts, "success success no_match");
      deepStrictEqual(written("choose"), ["-", "chosen", "-"]);
    },
  );
  await t.step(
    "a drift check reports the host and the diff, and changes nothing",
    async () => {
      touch("site.b.test");
      const { hosts } = await checkDrift(fleet, ADMIN, "site");
      deepStrictEqual(hosts.map(({ status }) => status), ["clean", "drifted", "clean"]);
      match(hosts[1]?.tasks[0]?.diff ?? "", /\+new/);
      deepStrictEqual([written("site"), (await incarnationState(stack, "site"))[0]], [
        ["new", "", "new"],
        "drift",
      ]);
      Deno.writeTextFileSync(`${folder}/site.b.test`, "new");
      strictEqual((await checkDrift(other, ADMIN, "site")).summary.clean, 3);
      strictEqual((await incarnationState(stack, "site"))[0], "ready");
    },
  );
  await t.step(
    "S45 S49: each host gets its own secret, and no database row contains a secret during or after a run",
    async () => {
      for (const host of "abc") {
        vault.secrets.set(`secret/app/${host}.test`, { word: `MARKED-${host}` });
      }
      const run = await create("secrets", "secrets", { text: "MARKED-input" });
      await began("secrets");
      doesNotMatch(await dumpRows(stack), /MARKED/);
      touch("secrets.go");
      await succeeds(stack, run);
      deepStrictEqual(written("secrets"), [..."abc"].map((host) => `MARKED-input MARKED-${host}`));
      await ended(stack, await runScenario(other, ADMIN, "secrets", "reuse"));
      strictEqual(written("secrets")[0], "db://MARKED-input@host");
      doesNotMatch(await dumpRows(stack) + stack.logs.join(), /MARKED/);
    },
  );
  await t.step(
    "a secret is generated once, keeps the other fields, and is used in the same run",
    async () => {
      vault.secrets.set("secret/app/made", { other: "kept" });
      await succeeds(stack, runScenario(fleet, ADMIN, "site", "generate", { dry_run: true }));
      deepStrictEqual(vault.secrets.get("secret/app/made"), { other: "kept" });
      await Promise.all(
        ["gen-1", "gen-2"].map((name) => succeeds(stack, create(name, "generate"))),
      );
      const [text = ""] = written("gen-1");
      match(text, /^[0-9a-f]{20} kept$/);
      deepStrictEqual(written("gen-2"), [text, text, text]);
      ok(!(await dumpRows(stack)).includes(text.slice(0, 20)));
    },
  );
  await t.step("a run without hosts registers hosts and continues on them", async () => {
    strictEqual((await succeeds(stack, create("grow", "grow", {}, []))).hosts, "success success");
    deepStrictEqual(written("grow"), ["2 grown", "-", "2 db"]);
  });
  await t.step("S69: a cloud module says that it has no driver", async () => {
    match((await ended(stack, await create("cloud"))).error, /no driver for provider "sky"/);
  });
  await t.step(
    "S36: an upgrade migrates all or nothing; a moved branch is noticed, a tag stays",
    async () => {
      const release = (tag: string, ...transform: object[]) =>
        stack.commit("app", {
          ...filesIn(folder, { state_schema_version: 2 }),
          "migrations/001_to_002.yml": JSON.stringify({
            from_version: 1,
            to_version: 2,
            transform,
          }),
        }, tag);
      const rename = (from: string) => ({ rename: { from, to: "state.moved" } });
      await release("v2", rename("state.text"), rename("state.url"));
      await release("broken", rename("state.text"), {
        set: { path: "state.x", value: "${ state.absent }" },
      });
      await rejects(runScenario(fleet, ADMIN, "site", "choose"), /now uses version 2: upgrade/);
      match(
        (await ended(stack, await upgradeIncarnation(fleet, ADMIN, "site", "broken"))).error,
        /migration_failed/,
      );
      deepStrictEqual(await incarnationState(stack, "site"), ["migration_failed", { text: "new" }]);
      for (const name of ["site", "secrets"]) {
        await unlock(fleet, ADMIN, name, "next try");
        await succeeds(stack, upgradeIncarnation(fleet, ADMIN, name, "v2"));
      }
      deepStrictEqual(await incarnationState(stack, "site"), ["drift", { moved: "new" }]);
      doesNotMatch(await dumpRows(stack), /MARKED/);
    },
  );
  await t.step(
    "a failed destroy keeps the incarnation, and a successful destroy keeps only its runs",
    async () => {
      Deno.removeSync(`${folder}/site.a.test`);
      await ended(stack, await destroyIncarnation(fleet, ADMIN, "site", false));
      strictEqual((await incarnationState(stack, "site"))[0], "destroy_failed");
      for (const host of "abc") touch(`site.${host}.test`);
      await succeeds(stack, destroyIncarnation(fleet, ADMIN, "site", false));
      await destroyIncarnation(fleet, ADMIN, "cloud", true);
      strictEqual((await sql`select from incarnations where name in ('site', 'cloud')`).count, 0);
      deepStrictEqual(written("site"), ["-", "-", "-"]);
    },
  );
  await t.step(
    "an instance does not start with a duplicate KID or a different encryption key",
    async () => {
      await rejects(stack.startKeeper("one", FAST_TIMINGS), /kid "one" is running/);
      vault.secrets.delete("secret/keeper/seal-key");
      await rejects(stack.startKeeper("four"), /seal-key.*restore it/);
    },
  );
});
