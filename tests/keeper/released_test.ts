// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { parse } from "yaml";
import { runProgram } from "../../lab/services/daemon.ts";
import { listMissingPrograms } from "../../lab/services/services.ts";
import { ANY_STATUS, getIncarnation } from "../../soulstack/keeper/store/incarnations.ts";
import { type Recording } from "../../lib/base/testing_recordings.ts";
import { storedDataTest } from "../state/release.ts";
import { succeeds } from "./agents.ts";
import { startStack } from "./harness.ts";
import { assertSameReply, project } from "./old_database.ts";
import { type Ask, byRest, type Reply } from "./operator.ts";
import { openRelease, reconnect, sourcesOf } from "./recorded_release.ts";

/** The recorded replies of the release, by the operation that returns them now. */
const REPLIES = {
  "audit-list": "audit.read",
  "incarnation-list": "incarnation.list",
  "operator-list": "operator.list",
  "role-list": "role.list",
  "run-list": "run.list",
  "service-list": "service.list",
  "souls-list": "soul.list",
};

async function compareReply(
  admin: Ask,
  recording: Recording,
  file: string,
  name: string,
  input = {},
) {
  await assertSameReply(admin, name, input, parse(recording.read(`expected/${file}.yaml`)));
}

storedDataTest(
  "the Keeper's database of 0.1.0 opens whole",
  "0.1.0",
  "keeper",
  async (recording, t) => {
    const missing = listMissingPrograms().join(", ");
    if (missing) return void await t.step({ name: `needs ${missing}`, ignore: true, fn() {} });
    await using stack = await startStack();
    const { sql, admin, fleet, url, tokens } = await openRelease(stack, recording);

    await t.step("the API returns what the release returned", async () => {
      for (const [file, name] of Object.entries(REPLIES)) {
        await compareReply(admin, recording, file, name);
      }
      await compareReply(admin, recording, "incarnation-get-demo", "incarnation.get", {
        name: "demo",
      });
      const scoped = byRest(url, (await tokens.issue("ci")).jwt);
      assert.equal((await scoped("incarnation.list")).total, 0);
    });

    await t.step("the stored incarnation runs its scenario", async () => {
      const [git, sid] = [`${stack.folder}/notice`, "web-1.lab.test"];
      await runProgram("git", [
        "clone",
        "-q",
        "--bare",
        recording.url("notice.bundle").pathname,
        git,
      ]);
      await admin("service.update", { name: "notice", git });
      await reconnect(stack, admin, fleet, sid);
      const run = { name: "demo", scenario: "create", input: { root: `${stack.folder}/hosts` } };
      const { apply_id } = await admin("incarnation.run", { ...run, skip_offline: true });
      assert.equal((await succeeds({ sql }, apply_id)).hosts, "success skipped skipped");
    });
  },
);

/** Each later recording, with the run whose output it has. */
const RECORDED = [
  ["0.2.0", "01MAXPWYY88N0RXQVRNNWK3T8P"],
  ["0.3.0", "01MB3K3RX1QN4ZE331W21QGX02"],
  ["0.4.0", "01MB7F503TRZ95HBHSSN9TN0S8"],
] as const;

for (const [version, apply_id] of RECORDED) {
  storedDataTest(
    `the Keeper's database of ${version} opens whole`,
    version,
    "keeper",
    async (recording, t) => {
      const missing = listMissingPrograms().join(", ");
      if (missing) return void await t.step({ name: `needs ${missing}`, ignore: true, fn() {} });
      await using stack = await startStack();
      const { admin, fleet } = await openRelease(stack, recording);
      const calls: [file: string, operation: string, input?: object][] = [
        ...Object.entries(REPLIES),
        ["batch-list", "voyage.list"],
        ["errand-list", "errand.list"],
        ["schedule-list", "cadence.list"],
        ["schedule-runs-drift", "cadence.runs", { cadence_id: "drift" }],
        ["incarnation-history-demo", "incarnation.history", { name: "demo" }],
      ];
      for (const path of recording.list("expected")) {
        const [, file = "", kind, id] = /^((\w+)-get-(\w+))\.yaml$/.exec(path) ?? [];
        if (kind === "incarnation") calls.push([file, "incarnation.get", { name: id }]);
        if (kind === "batch") calls.push([file, "voyage.get", { voyage_id: id }]);
        if (kind === "errand") calls.push([file, "errand.get", { errand_id: id }]);
      }
      for (const [file, name, input] of calls) {
        await compareReply(admin, recording, file, name, input);
      }
      const tasks = JSON.parse(recording.read("expected/tasks-with-output.json"));
      const run = { name: "demo", apply_id, with_output: true };
      assert.deepEqual(project(await admin("run.tasks", run), tasks), tasks);
      const { items } = await admin("soul.list", { status: "ssh" });
      assert.deepEqual(items.map((host: Reply) => host.last_seen_at !== null), [true]);
      const { appliedInput, spec } = await getIncarnation(
        fleet.sql,
        fleet.seal,
        "demo",
        ANY_STATUS,
      );
      if (version === "0.2.0") return assert.deepEqual(appliedInput, spec.input);
      assert.match(JSON.stringify(appliedInput), /example-4711/);
      for (const kind of ["provider", "profile"]) {
        await compareReply(admin, recording, `${kind}-list`, `${kind}.list`);
      }
    },
  );
}

storedDataTest(
  "the tasks that a Keeper of 0.4.0 left pending run once",
  "0.4.0",
  "keeper",
  async (recording, t) => {
    const missing = listMissingPrograms().join(", ");
    if (missing) return void await t.step({ name: `needs ${missing}`, ignore: true, fn() {} });
    await using stack = await startStack();
    const { sql, admin, fleet } = await openRelease(stack, recording);
    const git = await stack.commit("board", await sourcesOf(stack, recording, "board", "main"));
    await stack.commit("motd", await sourcesOf(stack, recording, "motd", "v1"), "v1");
    await admin("service.update", { name: "board", git });
    await admin("settings.update", { default_destiny_source: git.replace(/board$/, "{name}") });
    // The recording reaches web2 over SSH.
    await sql`update souls set transport = 'agent', ssh_target = null where sid = 'web2.lab.test'`;
    for (const sid of ["web1.lab.test", "web2.lab.test"]) await reconnect(stack, admin, fleet, sid);
    const files = {
      "locked.conf": "81 example-4711",
      "owing.conf": "81 example-4711",
      motd: "Hello",
    };
    for (const [name, text] of Object.entries(files)) {
      Deno.writeTextFileSync(`${stack.folder}/${name}`, text, { mode: 0o600 });
    }
    const listChanges = async (operation: string, input: Reply) => {
      const { apply_id } = await admin(operation, input);
      await succeeds({ sql }, apply_id);
      const rows = await sql`
        select sid, name from task_results where run = ${apply_id} and status = 'changed'`;
      return rows.map(({ sid, name }) => `${sid} ${name}`);
    };
    const converge = (name: string) =>
      listChanges("incarnation.run", {
        name,
        scenario: "converge",
        input: { port: 81, password: "example-4711" },
      });
    const push = () =>
      listChanges("push.apply", { destiny: "motd@v1", inventory: ["web1.lab.test"] });
    assert.deepEqual(
      await listChanges("incarnation.rerun-last", { name: "locked", reason: "repaired" }),
      ["web2.lab.test Restart"],
    );
    assert.deepEqual(await converge("owing"), ["web1.lab.test Restart"]);
    assert.deepEqual(await push(), ["web1.lab.test Publish"]);
    assert.deepEqual([await converge("locked"), await converge("owing"), await push()].flat(), []);
  },
);

storedDataTest(
  "the journal of a Keeper of 0.5.0 opens, and its work runs once",
  "0.5.0",
  "keeper",
  async (recording, t) => {
    const missing = listMissingPrograms().join(", ");
    if (missing) return void await t.step({ name: `needs ${missing}`, ignore: true, fn() {} });
    await using stack = await startStack();
    const { sql, admin, fleet } = await openRelease(stack, recording);
    const { folder } = stack;
    for (const name of ["clean", "rolling", "handlers"]) {
      await compareReply(admin, recording, `incarnation-get-${name}`, "incarnation.get", { name });
    }
    for (const kind of ["incarnation", "run", "push", "service"]) {
      await compareReply(admin, recording, `${kind}-list`, `${kind}.list`);
    }
    const countEntries = async () => [
      (await admin("incarnation.journal", { name: "rolling" })).total,
      (await admin("incarnation.journal", { name: "handlers" })).total,
      (await admin("push.journal")).total,
    ];
    assert.deepEqual(await countEntries(), [4, 4, 1]);

    const git = await stack.commit("app", await sourcesOf(stack, recording, "app", "v1"), "v1");
    await stack.commit("site", await sourcesOf(stack, recording, "site", "v1"), "v1");
    await admin("service.update", { name: "app", git });
    await admin("settings.update", { default_destiny_source: git.replace(/app$/, "{name}") });
    // Both agents share this machine. Each file and log line names its host.
    const archive = recording.url("hosts.tar.gz").pathname;
    await runProgram("tar", ["-xzf", archive, "-C", folder, "--strip-components=2"]);
    for (const sid of ["web1.lab.test", "web2.lab.test"]) await reconnect(stack, admin, fleet, sid);
    // `rerun-last` would repeat the recorded input, which names a folder in /srv.
    await admin("incarnation.unlock", { name: "rolling", reason: "repaired" });
    const readLog = (name: string) =>
      Deno.readTextFileSync(`${folder}/${name}/log`).replaceAll(".lab.test", "").trim().replaceAll(
        "\n",
        " ",
      );
    for (let round = 0; round < 2; round++) {
      for (const name of ["rolling", "handlers"]) {
        const input = { root: `${folder}/${name}`, release: "v2" };
        const run = { name, scenario: "converge", reuse_input: true, input };
        await succeeds({ sql }, (await admin("incarnation.run", run)).apply_id);
        const { status, state } = await admin("incarnation.get", { name });
        assert.deepEqual([status, state], ["ready", { release: "v2" }]);
      }
      const input = { root: `${folder}/push`, site: "shop", release: "v2" };
      const push = { destiny: "site@v1", inventory: ["web1.lab.test"], input };
      await succeeds({ sql }, (await admin("push.apply", push)).apply_id);
      assert.deepEqual(["rolling", "handlers", "push"].map(readLog), [
        "web2.restart web2.resume announce",
        "web1.worker-b web1.worker-c web1.restart web1.resume web2.restart web2.resume announce",
        "web1.publish-shop",
      ]);
      assert.deepEqual(await countEntries(), [0, 0, 0]);
    }
  },
);

storedDataTest(
  "the Keeper's database of 0.6.0 opens whole",
  "0.6.0",
  "keeper",
  async (recording, t) => {
    const missing = listMissingPrograms().join(", ");
    if (missing) return void await t.step({ name: `needs ${missing}`, ignore: true, fn() {} });
    await using stack = await startStack();
    const { admin, fleet } = await openRelease(stack, recording);
    for (const name of ["batch", "clean", "role", "rollback", "version"]) {
      await compareReply(admin, recording, `incarnation-get-${name}`, "incarnation.get", { name });
    }
    for (const kind of ["incarnation", "run", "push", "service"]) {
      await compareReply(admin, recording, `${kind}-list`, `${kind}.list`);
    }
    await compareReply(admin, recording, "schedule-list", "cadence.list");
    const name = "clean";
    await compareReply(admin, recording, "incarnation-history-clean", "incarnation.history", {
      name,
    });
    const { appliedInput } = await getIncarnation(fleet.sql, fleet.seal, name, ANY_STATUS);
    assert.match(JSON.stringify(appliedInput), /example-4711/);
  },
);
