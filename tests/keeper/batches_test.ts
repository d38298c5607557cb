// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { startIfDue } from "../../soulstack/keeper/voyages/cadences.ts";
import { dumpRows, incarnationState, serviceFiles, until } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { column } from "./operator.ts";
import { type Site, startKeeperPair, TIMINGS } from "./site.ts";

const ONLINE = { sids: ["a.test", "b.test", "c.test"] };

/** The fields of a command that appends a line to the file `name`, and then runs `then`. */
function command({ folder }: Site, name: string, then = "true") {
  const input = { cmd: `echo >>${name}; ${then}`, cwd: folder };
  return { kind: "command", module: "core.cmd.shell", input };
}

function waitFor(name: string): string {
  return `until [ -e ${name}.go ] || [ ! -e ${name} ]; do sleep 0.1; done`;
}

function linesOf({ folder }: Site, name: string): number {
  return existsSync(`${folder}/${name}`) ? Deno.readTextFileSync(`${folder}/${name}`).length : 0;
}

async function testBatches(site: Site, t: Deno.TestContext): Promise<void> {
  const { admin, outcome, soulctl, folder } = site;

  await t.step("the failure limit stops a batch job, and says why", async () => {
    const text = await soulctl(
      "exec --coven web --batch-size 1 --max-failures 50% -- echo broken; false",
      1,
    );
    assert.match(
      text,
      /^(failed +[ab].test\n +broken\n.*code 1\n){2}cancelled c.test\n.*failure limit of 2/,
    );
  });

  await t.step(
    "each target starts once, and only while its operator has the permission",
    async () => {
      const ask = await site.operator("brief", "errand.run");
      const started = await ask("voyage.start", {
        ...command(site, "once", waitFor("once")),
        target: ONLINE,
        batch: "2",
      });
      await until("the first batch runs", () => linesOf(site, "once") === 2);
      await admin("role.update", { name: "brief", permissions: ["errand.run on coven=dev"] });
      Deno.writeTextFileSync(`${folder}/once.go`, "");
      assert.equal(await outcome(started), "partial_failed: succeeded succeeded failed");
      assert.equal(linesOf(site, "once"), 2);
    },
  );

  await t.step("a destiny is pushed in batches, with its input checked first", async () => {
    await site.commit("note", {
      "destiny.yml": "{ name: note, input: { count: { type: integer, required: true } } }",
      "tasks/main.yml": JSON.stringify([{
        name: "Write",
        module: "core.file.present",
        params: { path: `${folder}/\${ soulprint.self.sid }`, content: "n${ input.count }" },
      }]),
    });
    await admin("settings.update", { default_destiny_source: `${folder}/git/{name}` });
    const start = "batch start --push note@main --coven web --batch-size 50% --skip-offline --wait";
    await assert.rejects(soulctl(start), /count/);
    assert.match(await soulctl(`${start} -i count=3`), /succeeded \(.*3 succeeded/);
    assert.equal(Deno.readTextFileSync(`${folder}/c.test`), "n3");
  });

  await t.step("a scenario and a drift check run on every incarnation of a service", async () => {
    const params = { path: `${folder}/\${ incarnation.name }`, content: "wanted" };
    await site.register(
      "app",
      serviceFiles({
        converge: { tasks: [{ name: "Write", module: "core.file.present", params }] },
      }),
    );
    for (const name of ["one", "two"]) {
      await admin("incarnation.create", { name, service: "app", covens: ["dev"] });
    }
    await assert.rejects(soulctl("batch start --service app --scenario converg"), /did you mean/);
    await soulctl("batch start --service app --scenario converge --batch-size 1 --wait");
    Deno.writeTextFileSync(`${folder}/two`, "by hand");
    assert.match(
      await soulctl("batch start --all --check-drift --wait", 3),
      /two .*\n +Hosts that have drifted: 1/,
    );
    await soulctl("incarnation run two converge --wait");
  });
}

async function testSchedules(site: Site, t: Deno.TestContext): Promise<void> {
  const { admin, outcome, soulctl, folder, sql, first } = site;
  const daily = { schedule_kind: "interval", interval_seconds: 86_400 };
  const isDue = async (name: string) =>
    (await sql`select from cadences where name = ${name} and next_run_at <= now()`).count > 0;
  const makeDue = (name: string) =>
    sql`update cadences set next_run_at = now() - interval '84 hours', revision = revision + 1 where name = ${name}`;
  const jobsOf = async (name: string) => {
    await until(`${name} is no longer due`, async () => !await isDue(name));
    return (await admin("cadence.runs", { cadence_id: name })).items;
  };

  await t.step("missed times start one drift check, however many instances try", async () => {
    await soulctl("schedule create drift --every 24h --check-drift --service app");
    Deno.writeTextFileSync(`${folder}/one`, "by hand");
    const { cadence_id } = await admin("cadence.get", { cadence_id: "drift" });
    await makeDue("drift");
    await Promise.all(
      [first, site.second, first, site.second].map(({ fleet }) => startIfDue(fleet, cadence_id)),
    );
    const jobs = await jobsOf("drift");
    assert.deepEqual([jobs.length, await outcome(jobs[0])], [1, "succeeded: succeeded succeeded"]);
    assert.equal((await incarnationState(site, "one"))[0], "drift");
    await soulctl("schedule update drift --time-zone Asia/Tokyo --cron", 0, "30 9 29 2 *");
    assert.match(
      await soulctl("schedule list"),
      /drift +drift +true +\d+-02-29T00:30:00Z +succeeded +drifted/,
    );
    await assert.rejects(
      soulctl("schedule update drift --cron 61"),
      /cron_expr: must have five fields/,
    );
  });

  await t.step("the overlap policy decides while the previous job is running", async () => {
    for (
      const [name, during, after] of [["skip", 1, 1], ["queue", 1, 2], ["parallel", 2, 2]] as const
    ) {
      const { cadence_id } = await admin("cadence.create", {
        ...command(site, name, waitFor(name)),
        ...daily,
        name,
        overlap_policy: name,
        target: { coven: ["dev"] },
      });
      await makeDue(name);
      await until("the job runs", () => linesOf(site, name));
      await makeDue(name);
      await startIfDue(first.fleet, cadence_id);
      assert.equal((await admin("cadence.runs", { cadence_id })).total, during, name);
      Deno.writeTextFileSync(`${folder}/${name}.go`, "");
      for (const job of await jobsOf(name)) await outcome(job);
      assert.equal(linesOf(site, name), after, name);
    }
  });

  await t.step(
    "a schedule has only the current permissions of the operator who defined it",
    async () => {
      const [name, owner] = [
        "owned",
        await site.operator("owner", "cadence.*", "errand.run on coven=dev"),
      ];
      const fields = { ...command(site, name, "true MARKED"), ...daily, name };
      await assert.rejects(owner("cadence.create", { ...fields, target: ONLINE }), /no host/);
      await owner("cadence.create", { ...fields, target: { all: true } });
      assert.doesNotMatch(await dumpRows(site), /MARKED/);
      await assert.rejects(
        owner("cadence.update", { cadence_id: "skip", target: { all: true } }),
        /belongs to "admin"/,
      );
      await assert.rejects(
        owner("cadence.update", { cadence_id: name, name: "skip" }),
        /cadence-already-exists/,
      );
      await makeDue(name);
      assert.equal(await outcome((await jobsOf(name))[0]), "succeeded: succeeded");
      const countSkipped = async () =>
        Number(/^keeper_schedules_skipped (\d+)$/m.exec(await first.fleet.metrics.metrics())?.[1]);
      const skipped = await countSkipped();
      await admin("operator.revoke", { aid: "owner" });
      await makeDue(name);
      assert.equal((await jobsOf(name)).length, 1);
      assert.equal(await countSkipped() - skipped, 1);
      assert.match(
        (await admin("cadence.get", { cadence_id: name })).last_error,
        /"owner" is revoked/,
      );
      assert.deepEqual(
        await column(admin("audit.read", { type: "cadence.skipped" }), "archon_aid"),
        ["owner", "admin"],
      );
    },
  );

  await t.step("a batch job and a due schedule survive the restart of all Keepers", async () => {
    const { voyage_id } = await admin("voyage.start", {
      ...command(site, "restart", waitFor("restart")),
      target: ONLINE,
      batch: "1",
    });
    await until("the first host works", () => linesOf(site, "restart"));
    await Promise.all([first.close(), site.second.close()]);
    await makeDue("skip");
    Deno.writeTextFileSync(`${folder}/restart.go`, "");
    const [grpc, openapi] = [{
      event_stream: { addr: `127.0.0.1:${first.fleet.ports.eventStream}` },
    }, { addr: new URL(first.url).host }];
    await site.startKeeper("a", { ...TIMINGS, listen: { grpc, openapi } });
    await until(
      "the job has ended",
      async () =>
        (await sql`select from voyages where finished_at is null`).count === 0 &&
        !await isDue("skip"),
    );
    assert.equal(await outcome({ voyage_id }), "succeeded: succeeded succeeded succeeded");
    assert.equal(await outcome((await jobsOf("skip"))[0]), "succeeded: succeeded");
    assert.deepEqual([linesOf(site, "restart"), linesOf(site, "skip")], [3, 2]);
  });
}

async function testRepairs(site: Site, t: Deno.TestContext): Promise<void> {
  const { admin, outcome, folder } = site;
  const roll = async (action: object) => {
    const job = { ...action, target: ONLINE, batch: "1", max_failures: "1" };
    const { voyage_id } = await admin("voyage.start", job);
    const statuses = await outcome({ voyage_id });
    const [first] = await site.sql`select target_id from voyage_targets
      where voyage = ${voyage_id} and position = 0`;
    return `${first?.target_id} ${statuses}`;
  };

  await t.step("a rolling command begins with the host on which the last one failed", async () => {
    const failsLater = command(site, "roll", "test $(wc -l <roll) = 1");
    assert.equal(await roll(failsLater), "a.test partial_failed: succeeded failed cancelled");
    assert.equal(await roll(failsLater), "b.test failed: failed cancelled cancelled");
    assert.match(await roll(command(site, "roll")), /^b.test succeeded/);
    assert.match(await roll(command(site, "roll")), /^a.test succeeded/);
  });

  await t.step(
    "a rolling push leaves its failed host unfinished, and repairs it first",
    async () => {
      const params = { cmd: "test", args: ["!", "-e", `${folder}/down-\${ soulprint.self.sid }`] };
      await site.commit("restart", {
        "destiny.yml": "{ name: restart, fail_on_exit_code: true }",
        "tasks/main.yml": JSON.stringify([{ module: "core.exec.run", params }]),
      });
      await admin("settings.update", { default_destiny_source: `${folder}/git/{name}` });
      const push = { kind: "push", destiny: "restart@main" };
      Deno.writeTextFileSync(`${folder}/down-c.test`, "");
      assert.equal(await roll(push), "a.test partial_failed: succeeded succeeded failed");
      assert.equal(await roll(push), "c.test failed: failed cancelled cancelled");
      assert.match(await roll(command(site, "roll")), /^c.test succeeded/);
      Deno.removeSync(`${folder}/down-c.test`);
      assert.match(await roll(push), /^c.test succeeded/);
      assert.equal((await admin("push.journal")).total, 0);
    },
  );
}

stackTest("batch jobs and schedules", async (stack, t) => {
  const site = await startKeeperPair(stack);
  for (const part of [testRepairs, testBatches, testSchedules]) await part(site, t);
});
