// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests how schedules are changed, and what operators with a scope see. @module */

import assert from "node:assert/strict";
import { addHost, ended, serviceFiles, succeeds, until } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { byRest, column, type Reply } from "./operator.ts";
import { TIMINGS } from "./site.ts";

const INPUT = { text: { type: "string", default: "a" }, word: { type: "string", secret: true } };
const DAILY = { schedule_kind: "interval", interval_seconds: 86_400 };
const CONVERGE = { ...DAILY, kind: "scenario", scenario_name: "converge" };

stackTest("schedules of several operators", async (stack, t) => {
  const { fleet, url } = await stack.startKeeper("a", TIMINGS);
  const [admin, { sql, folder }] = [byRest(url, stack.token), stack];
  const params = {
    path: `${folder}/\${ incarnation.name }`,
    content: "${ input.text } ${ default(input.word, 'none') }",
  };
  const converge = { create: true, input: INPUT, tasks: [{ module: "core.file.present", params }] };
  await stack.register("app", serviceFiles({ converge }));
  await addHost(stack, fleet, "a.test", ["web"]);
  for (const name of ["mine", "other", "old"]) {
    const created = await admin("incarnation.create", { name, service: "app", covens: ["web"] });
    await succeeds(stack, created.apply_id);
  }
  const permissions = ["cadence.*", "soul.list", "incarnation.* on incarnation=mine"];
  await admin("role.create", { name: "dev", permissions });
  const dev = byRest(url, (await admin("operator.create", { aid: "dev", roles: ["dev"] })).jwt);
  const runJob = async (name: string): Promise<string[]> => {
    await sql`delete from voyages`;
    await sql`update cadences set next_run_at = now() where name = ${name}`;
    const { voyage_id } = await until(
      "the job has ended",
      async () => (await sql`select voyage_id from voyages where finished_at is not null`)[0],
    );
    const { targets } = await admin("voyage.targets", { voyage_id });
    return targets.map(({ target_id, status }: Reply) => `${target_id} ${status}`);
  };

  await t.step("a removed target is skipped, and the others run", async () => {
    const [cadence_id, target] = ["named", { incarnations: ["mine", "old"] }];
    await admin("cadence.create", { ...CONVERGE, name: cadence_id, target });
    await admin("incarnation.destroy", { name: "old", allow_destroy: true });
    assert.deepEqual(await runJob(cadence_id), ["mine succeeded", "old skipped"]);
    assert.equal((await dev("cadence.runs", { cadence_id })).total, 1);
    const update = (fields: object) => admin("cadence.update", { cadence_id, ...fields });
    assert.deepEqual((await update({ batch: "1" })).removed_targets, ["old"]);
    await assert.rejects(update({ target: { incarnations: ["mine", "typo"] } }), /"typo"/);
    await assert.rejects(update({ target: { incarnations: ["old"] } }), /exists any more/);
    const events = await column(admin("audit.read", { q: "named" }), "type");
    for (const event of ["voyage.completed", "incarnation.run_completed"]) {
      assert.ok(events.includes(event), event);
    }
  });

  await t.step("an edit keeps a colleague's change and the secrets, or is refused", async () => {
    const [cadence_id, input] = ["edited", { text: "one", word: "MARKED-1" }];
    const target = { service: "app" };
    await admin("cadence.create", { ...CONVERGE, name: cadence_id, target, input });
    const update = (fields: object) => admin("cadence.update", { cadence_id, ...fields });
    const { version } = await admin("cadence.get", { cadence_id, with_version: true });
    await update({ schedule_kind: "cron", cron_expr: "0 2 29 2 *" });
    await update({ input_changes: { word: "MARKED-2" } });
    await assert.rejects(update({ version, interval_seconds: 30 }), /changed "timing"/);
    await assert.rejects(update({ version, input_changes: { word: "x" } }), /changed "input.word"/);
    const edit = { ...DAILY, name: cadence_id, batch: "1", input_changes: { text: "two" } };
    assert.equal((await update({ version, ...edit })).cron_expr, "0 2 29 2 *");
    const [{ payload }] = (await admin("audit.read", { type: "cadence.updated" })).items;
    assert.deepEqual([payload.changes, payload.input_changed], [{ batch: "1" }, true]);
    await runJob(cadence_id);
    assert.equal(Deno.readTextFileSync(`${folder}/other`).trim(), "two MARKED-2");
  });

  await t.step("an operator with a scope neither reads nor takes another's input", async () => {
    const cadence_id = "edited";
    const update = (fields: object) => dev("cadence.update", { cadence_id, ...fields });
    assert.equal((await dev("cadence.get", { cadence_id })).input, undefined);
    assert.doesNotMatch(JSON.stringify(await dev("cadence.list")), /two/);
    await assert.rejects(update({ target: { incarnations: ["mine"] } }), /belongs to "admin"/);
    const takeover = { target: { incarnations: ["mine"] }, input_changes: { text: "mine" } };
    await assert.rejects(update(takeover), /belongs to "admin"/);
    await admin("cadence.update", { cadence_id, target: takeover.target });
    assert.deepEqual((await dev("cadence.get", { cadence_id })).input, {
      text: "two",
      word: "REDACTED",
    });
    const { run_as_aid, is_scoped } = await update({ input_changes: { word: "own" } });
    assert.deepEqual([run_as_aid, is_scoped], ["dev", true]);
  });

  await t.step("an operator with a scope does not cut a schedule to it", async () => {
    const { cadence_id } = await admin("cadence.create", {
      ...CONVERGE,
      name: "all",
      target: { all: true },
    });
    const update = (fields: object) => dev("cadence.update", { cadence_id, ...fields });
    assert.equal((await update({ name: "renamed" })).run_as_aid, "admin");
    for (const change of [{ batch: "1" }, { interval_seconds: 30 }]) {
      await assert.rejects(update(change), /does not cover all targets/);
    }
    assert.deepEqual(await runJob("renamed"), ["mine succeeded", "other succeeded"]);
  });

  await t.step("a new name or timing does not extend a schedule beyond its scope", async () => {
    const own = { ...CONVERGE, name: "own", target: { all: true } };
    const { cadence_id } = await dev("cadence.create", own);
    await admin("cadence.update", { cadence_id, name: "of-dev", interval_seconds: 7200 });
    assert.deepEqual(await runJob("of-dev"), ["mine succeeded"]);
    assert.equal((await admin("cadence.update", { cadence_id, input: {} })).run_as_aid, "admin");
  });

  await t.step("a command is shown masked, and only to those who cover its hosts", async () => {
    const { cadence_id, command } = await admin("cadence.create", {
      ...DAILY,
      name: "command",
      kind: "command",
      module: "core.cmd.shell",
      input: { cmd: "backup --password=MARKED /srv" },
      target: { all: true },
    });
    assert.equal(command, "backup --password=REDACTED /srv");
    assert.equal((await dev("cadence.get", { cadence_id })).command, undefined);
    const edit = (key: string, cmd: string) =>
      admin("cadence.update", { cadence_id, [key]: { cmd } });
    for (const key of ["input_changes", "input"]) {
      await assert.rejects(edit(key, `${command} /data`), /give each secret again/);
    }
    // A command without a secret may have that word.
    for (const cmd of ["true", "grep REDACTED /a", "grep REDACTED /b"]) {
      assert.equal((await edit("input_changes", cmd)).command, cmd);
    }
  });

  await t.step("a host lists the readable runs, with its drift", async () => {
    Deno.writeTextFileSync(`${folder}/mine`, "edited");
    for (const name of ["other", "mine"]) await admin("incarnation.check-drift", { name });
    const { items } = await dev("soul.history", { sid: "a.test" });
    assert.deepEqual([...new Set(items.map((run: Reply) => run.incarnation))], ["mine"]);
    assert.deepEqual(items.slice(0, 2).map((run: Reply) => run.drift), ["drifted", null]);
    for (const [drift, name] of [["drifted", "mine"], ["clean", "other"]]) {
      assert.deepEqual(await column(admin("run.list", { drift }), "incarnation"), [name]);
    }
  });

  await t.step("converge after a failed creation names the cause", async () => {
    const task = { module: "core.noop.run", params: {} };
    await stack.register(
      "db",
      serviceFiles({
        create: { create: true, input: INPUT, tasks: [{ ...task, failed_when: true }] },
        converge: { tasks: [{ ...task, when: "state.text == 'a'" }] },
      }, { name: "db" }),
    );
    const request = { name: "db", service: "db", covens: ["web"], input: { text: "b" } };
    await ended(stack, (await admin("incarnation.create", request)).apply_id);
    await admin("incarnation.unlock", { name: "db", reason: "seen" });
    await assert.rejects(
      admin("incarnation.run", { name: "db", scenario: "converge" }),
      /its creation has not succeeded: run .+create.+ again/,
    );
    const { items } = await admin("incarnation.scenarios", { name: "db" });
    assert.deepEqual(items.find((each: Reply) => each.kind === "create").reusable_input, {
      text: "b",
    });
  });
});
