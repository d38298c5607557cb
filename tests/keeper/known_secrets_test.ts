// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { openDatabase } from "../../soulstack/keeper/store/database.ts";
import { migrate, MIGRATIONS } from "../../soulstack/keeper/store/migrations.ts";
import { addHost, dumpRows, ended, serviceFiles, succeeds, until } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { useEmptyDatabase } from "./old_database.ts";
import { byRest, column } from "./operator.ts";
import { TIMINGS } from "./site.ts";

const INPUT = { word: { type: "string", secret: true }, text: { type: "string", default: "a" } };

/** The Keeper masks a line that the host takes for public. */
const HIDDEN = /^-(?:word REDACTED$|\(not shown: )/m;

function writeTask(path: string): object {
  const content = "${ input.text }\nword ${ default(input.word, 'none') }\n";
  return { module: "core.file.present", params: { path, mode: "0644", content } };
}

stackTest("a run masks the secrets that other runs have left on its hosts", async (stack, t) => {
  const { fleet, url } = await stack.startKeeper("a", TIMINGS);
  const [admin, { folder }, name] = [byRest(url, stack.token), stack, "app"];
  const file = `${folder}/conf`;
  // The records of the agents decide what a diff shows, so other tests must not share them.
  Deno.env.set("SOUL_PLUGIN_CACHE", `${folder}/cache`);
  stack.defer(() => Deno.env.delete("SOUL_PLUGIN_CACHE"));
  const wait = {
    module: "core.exec.run",
    register: "waited",
    changed_when: false,
    params: {
      cmd: "sh",
      args: ["-c", "touch began; while [ -e slow ]; do sleep 0.1; done"],
      cwd: folder,
      read_only: true,
    },
  };
  const run = async (scenario: string, input: object) =>
    (await admin("incarnation.run", { name, scenario, input })).apply_id;
  const checkDiff = async () =>
    (await admin("incarnation.check-drift", { name })).hosts[0].tasks[0].diff;
  await stack.register(
    name,
    serviceFiles({
      converge: {
        create: true,
        input: INPUT,
        tasks: [{ ...writeTask(file), tags: ["file"] }, { module: "core.noop.run", params: {} }],
      },
      destroy: { tasks: [{ module: "core.noop.run", params: {} }] },
      store: {
        input: INPUT,
        tasks: [],
        state_changes: ["word", "text"].map((set) => ({ set, value: `\${ input.${set} }` })),
      },
      copy: {
        tasks: ["word", "text"].map((key) => ({
          module: "core.file.present",
          params: { path: `${folder}/${key}`, content: `\${ state.${key} }` },
        })),
      },
      other: { input: INPUT, tasks: [writeTask(file)] },
      fail: {
        input: INPUT,
        tasks: [writeTask(file), { module: "core.noop.run", params: {}, failed_when: true }],
      },
      slow: {
        input: INPUT,
        tasks: [wait, { ...writeTask(file), when: "!register.waited.failed" }],
      },
    }),
  );
  await addHost(stack, fleet, "a.test", ["web"]);
  await addHost(stack, fleet, "b.test", []);
  const create = async () =>
    (await admin("incarnation.create", { name, service: name, covens: ["web"] })).apply_id;
  await succeeds(stack, create());

  await t.step("after a run with a part of the tasks, which is drift", async () => {
    const request = { name, scenario: "converge", input: { word: "MARKED-part" } };
    await succeeds(
      stack,
      (await admin("incarnation.run", { ...request, tags: ["file"] })).apply_id,
    );
    await admin("incarnation.check-drift", { name, input: request.input });
    const { status, drift_check } = await admin("incarnation.get", { name });
    assert.deepEqual([status, drift_check], ["drift", "unchecked"]);
    assert.match(await checkDiff(), HIDDEN);
  });

  await t.step("after a failed run and an unlock", async () => {
    await ended(stack, await run("fail", { word: "MARKED-failed" }));
    await admin("incarnation.unlock", { name, reason: "seen" });
    assert.match(await checkDiff(), HIDDEN);
  });

  await t.step("a former secret does not make a value of this run secret", async () => {
    const apply_id = await run("other", { text: "b MARKED-failed" });
    await succeeds(stack, apply_id);
    const [diff] = await column(admin("run.tasks", { name, apply_id }), "diff");
    assert.match(String(diff), /^\+b REDACTED$/m);
    await stack.sql`delete from runs where apply_id = ${apply_id}`;
  });

  await t.step("after a run that overlaps with the check", async () => {
    Deno.writeTextFileSync(`${folder}/slow`, "");
    const check = await admin("incarnation.run", { name, scenario: "slow", dry_run: true });
    await until("the check waits", () => existsSync(`${folder}/began`));
    // Both agents have the same file, and an agent applies one request at a time.
    await admin("incarnation.update-hosts", { name, mode: "replace", hosts: [{ sid: "b.test" }] });
    await succeeds(stack, run("other", { word: "MARKED-overlap" }));
    Deno.removeSync(`${folder}/slow`);
    await succeeds(stack, check.apply_id);
    const diffs = await column(admin("run.tasks", { name, apply_id: check.apply_id }), "diff");
    assert.match(diffs.join(), HIDDEN);
  });

  await t.step("after a push", async () => {
    const git = await stack.commit("site", {
      "destiny.yml": JSON.stringify({ name: "site", input: INPUT }),
      "tasks/main.yml": JSON.stringify([writeTask(`${folder}/pushed`)]),
    }, "v1");
    await admin("settings.update", { default_destiny_source: git.replace(/site$/, "{name}") });
    for (const input of [{ word: "MARKED-push" }, {}]) {
      const push = await admin("push.apply", { destiny: "site@v1", inventory: ["a.test"], input });
      await succeeds(stack, push.apply_id);
    }
    assert.match(await dumpRows(stack), /pushed\n@@.*\n a\n-\(not shown: /);
  });

  await t.step("after another incarnation or a push has written to the same file", async () => {
    await admin("incarnation.update-hosts", { name, mode: "replace", hosts: [{ sid: "a.test" }] });
    const other = { name: "other", service: name, covens: ["web"] };
    const input = { word: "MARKED-incarnation" };
    await succeeds(stack, (await admin("incarnation.create", { ...other, input })).apply_id);
    assert.match(await checkDiff(), HIDDEN);
    await succeeds(stack, run("other", {}));
    Deno.writeTextFileSync(file, "word MARKED-push\n");
    assert.match(await checkDiff(), /^-word REDACTED$/m);
  });

  await t.step("a diff does not confirm a guess of the secret of another host", async () => {
    const hosts = [{ sid: "b.test" }];
    await admin("incarnation.update-hosts", { name, mode: "replace", hosts });
    Deno.removeSync(file);
    await succeeds(stack, run("other", {}));
    Deno.writeTextFileSync(file, "word MARKED-incarnation\n");
    assert.match(await checkDiff(), /^-word MARKED-incarnation$/m);
    await stack.sql`delete from runs where kind = 'drift'`;
  });

  await t.step("after the records of the incarnation were deleted", async () => {
    await admin("incarnation.destroy", { name, allow_destroy: true });
    await succeeds(stack, create());
    assert.doesNotMatch(await dumpRows(stack), /MARKED/);
  });

  await t.step("after a destroy scenario that leaves the file, also in a command", async () => {
    await succeeds(stack, run("converge", { word: "MARKED-destroyed" }));
    const { apply_id } = await admin("incarnation.destroy", { name, allow_destroy: false });
    await succeeds(stack, apply_id);
    const command = { sid: "a.test", module: "core.cmd.shell", input: { cmd: `cat ${file}` } };
    const { errand_id } = await admin("soul.errand.run", command);
    await succeeds(stack, errand_id);
    assert.match((await admin("errand.get", { errand_id })).stdout, /^word REDACTED$/m);
    await succeeds(stack, create());
    assert.doesNotMatch(await dumpRows(stack), /MARKED/);
  });

  await t.step("unrecorded secrets hide the diffs until a complete converge", async () => {
    await stack.sql`update known_secrets set is_incomplete = true`;
    Deno.writeTextFileSync(file, "MARKED-unrecorded\n");
    assert.match(await checkDiff(), /\n\(not shown: /);
    await succeeds(stack, run("converge", {}));
    assert.doesNotMatch(await dumpRows(stack), /MARKED/);
    Deno.writeTextFileSync(file, "edited\n");
    assert.match(await checkDiff(), /^-edited$/m);
  });

  await t.step("a later run knows which fields of the state are secret", async () => {
    await succeeds(stack, run("store", { word: "shop", text: "shop" }));
    await succeeds(stack, run("copy", {}));
    const modeOf = (key: string) => (Deno.statSync(`${folder}/${key}`).mode ?? 0) & 0o777;
    assert.deepEqual([modeOf("word"), modeOf("text")], [0o600, 0o644]);
  });

  await t.step("the migration removes only the diffs that may have a secret", async () => {
    const { postgres } = parseKeeperConfig(stack.document("a"));
    const sql = await openDatabase(await useEmptyDatabase(stack), postgres);
    stack.defer(() => sql.end());
    await migrate(sql, MIGRATIONS.slice(0, 13));
    await sql`insert into services (name, git, ref) values ('app', '', 'main')`;
    const secret = { word: "REDACTED" };
    const edit = (line: string) => `--- /conf\n+++ /conf\n@@ -1,1 +1,1 @@\n-${line}\n+new\n`;
    const hidden = "the diff contains a secret and is not shown";
    const runs = [
      { incarnation: "limited", diff: edit("before") },
      { incarnation: "limited", input: secret, is_partial: true, diff: edit("own") },
      { incarnation: "limited", is_dry: true, diff: edit("MARKED") },
      {
        incarnation: "limited",
        is_dry: true,
        diff: "--- /dev/null\n+++ /b\n@@ -0,0 +1,1 @@\n+b\n",
      },
      { incarnation: "repaired", input: secret, status: "failed", diff: "" },
      { incarnation: "repaired", diff: edit("MARKED") },
      { incarnation: "vault", diff: "", notes: ["create /conf", hidden] },
      { incarnation: "vault", is_dry: true, diff: edit("MARKED") },
      { incarnation: "neighbor", sid: "vault", diff: edit("MARKED") },
      { incarnation: "plain", diff: "", notes: ["create /other", hidden] },
      { incarnation: "plain", input: secret, options: sql.json({ keepsInput: true }), diff: "" },
      { incarnation: "plain", diff: edit("first") },
      { incarnation: "plain", is_dry: true, diff: edit("second") },
      { incarnation: "cleaned", is_dry: true, diff: edit("MARKED") },
    ];
    await sql`insert into audit_log (id, event, source, correlation_id, payload)
      values ('x', 'incarnation.run_completed', 'api', 'gone', '{"incarnation": "cleaned"}')`;
    for (const [index, { diff, input = {}, notes = [], sid, ...given }] of runs.entries()) {
      const [apply_id, started_at] = [String(index), new Date(index * 1000)];
      const source = { service: "app", ref: "main", commit: "" };
      const owner = { name: given.incarnation, state_schema_version: 1, spec: sql.json({}) };
      await sql`insert into incarnations ${sql({ ...source, ...owner })} on conflict do nothing`;
      const row = { apply_id, started_at, kind: "scenario", scenario: "converge", ...source };
      await sql`insert into runs ${
        sql({ ...row, status: "success", is_dry: false, input: sql.json(input), ...given })
      }`;
      const host = sid ?? given.incarnation;
      await sql`insert into run_hosts (run, sid) values (${apply_id}, ${host})`;
      await sql`insert into task_results
          (run, sid, plan_index, name, module, place, status, attempts, notes, diff, created_at)
        values (${apply_id}, ${host}, 0, '', '', '', 'changed', 1, ${notes}, ${diff},
          ${new Date(index * 1000 + 500)})`;
    }
    await migrate(sql);
    const removed = "--- /conf\n+++ /conf\n(not shown: the previous content may have a secret)\n";
    assert.deepEqual(
      (await sql`select diff from task_results order by id`).map(({ diff }) => diff),
      runs.map(({ diff }) => diff.includes("MARKED") ? removed : diff),
    );
    const events = await sql`select payload from audit_log where event = 'run.diffs_removed'`;
    assert.deepEqual(
      events.map(({ payload }) => `${payload.incarnation} ${payload.files}`).sort(),
      ["cleaned /conf", "limited /conf", "neighbor /conf", "repaired /conf", "vault /conf"],
    );
    const incomplete = await sql`select owner from known_secrets where is_incomplete`;
    assert.deepEqual(incomplete.map(({ owner }) => owner), ["incarnation limited"]);
    const users = await sql`select owner from secret_hosts where sid = 'vault' order by 1`;
    assert.deepEqual(users.map(({ owner }) => owner), [
      "incarnation neighbor",
      "incarnation vault",
    ]);
  });
});
