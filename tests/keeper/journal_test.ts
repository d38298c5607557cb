// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { addHost, ended, serviceFiles, succeeds, until } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { byRest, column } from "./operator.ts";
import { startKeeperPair } from "./site.ts";

function filesIn(cwd: string): Record<string, string> {
  const shell = (cmd: string) => ({ module: "core.cmd.shell", params: { cmd, cwd } });
  const tasks = [{ module: "core.noop.run", params: {} }];
  return serviceFiles({
    converge: { tasks },
    release: { tasks, state_changes: [{ set: "release", value: 2 }] },
    roll: {
      tasks: [{
        ...shell("test ! -e broken"),
        failed_when: "register.self.exit_code != 0",
        serial: 1,
      }],
    },
    backup: {
      tasks: [{
        block: [shell("touch paused; while test -e slow; do sleep 0.1; done")],
        always: [shell("rm -f paused")],
      }],
    },
  });
}

stackTest("an incarnation has drift while work is open", async (stack, t) => {
  const { admin, soulctl, folder, register, first } = await startKeeperPair(stack);
  const name = "app";
  await register(name, filesIn(folder));
  await admin("incarnation.create", { name, service: name, covens: ["dev"], follow_covens: true });
  const start = async (scenario: string) =>
    (await admin("incarnation.run", { name, scenario })).apply_id;
  const readStatus = async () => {
    const { status, drift_check, state } = await admin("incarnation.get", { name });
    return `${status} ${drift_check} ${state.release}`;
  };
  const cancelBackup = async () => {
    // A closed entry leaves the file, which would end the wait below before the run has begun.
    if (existsSync(`${folder}/paused`)) Deno.removeSync(`${folder}/paused`);
    Deno.writeTextFileSync(`${folder}/slow`, "");
    const apply_id = await start("backup");
    await until("writes are paused", () => existsSync(`${folder}/paused`));
    await assert.rejects(
      admin("incarnation.journal-close", { name, sid: "a.test" }),
      /wait for run/,
    );
    await soulctl("incarnation cancel app");
    await ended(stack, apply_id);
    Deno.removeSync(`${folder}/slow`);
    await admin("incarnation.unlock", { name, reason: "seen" });
  };

  await t.step("a canceled always outlasts an unlock and other scenarios", async () => {
    await soulctl("incarnation check-drift app");
    await cancelBackup();
    assert.equal(await readStatus(), "drift null undefined");
    for (const scenario of ["converge", "release"]) {
      assert.match(await soulctl(`incarnation run app ${scenario} --wait`), /"always".*"backup"/);
    }
    assert.equal(await readStatus(), "drift null 2");
    await succeeds(stack, start("backup"));
    assert.ok(!existsSync(`${folder}/paused`));
    assert.equal(await readStatus(), "ready null 2");
  });

  await t.step("a drift check names the entry, and an operator closes it", async () => {
    await cancelBackup();
    const id = /entry (\w+)/.exec(await soulctl("incarnation check-drift app", 3))?.[1];
    await assert.rejects(
      soulctl("incarnation run app release --close-entries x"),
      /No open journal/,
    );
    await soulctl(`incarnation run app release --close-entries ${id} --wait`);
    assert.ok(JSON.stringify(await admin("audit.read")).includes(`"close_entries":["${id}"]`));
    await soulctl("incarnation check-drift app");
    assert.equal(await readStatus(), "ready clean 2");
  });

  await t.step("a new member resets a clean drift check", async () => {
    await addHost(stack, first.fleet, "e.test", ["dev"]);
    assert.equal(await readStatus(), "ready unchecked 2");
    assert.equal((await admin("incarnation.list", { drift_check: "clean" })).total, 0);
    await soulctl("incarnation check-drift app");
    assert.equal(await readStatus(), "ready clean 2");
  });

  await t.step("an operator lists and closes the entries of one host, without a run", async () => {
    Deno.writeTextFileSync(`${folder}/broken`, "");
    await soulctl("incarnation run app roll --wait", 1);
    await soulctl("incarnation rerun-last app --reason again --skip-offline --wait", 1);
    await admin("incarnation.unlock", { name, reason: "seen" });
    Deno.removeSync(`${folder}/broken`);
    const others = "incarnation run app roll --limit !a.test --wait";
    assert.match(await soulctl(others, 1), /No other host was taken out of service/);
    assert.equal(await readStatus(), "drift null 2");
    assert.match(await soulctl("incarnation get app"), /journal:\n.*\n +sid: a.test/);
    assert.match(
      await soulctl("journal list --incarnation app"),
      /a.test +serial +failed +true .*test ! -e broken/,
    );
    assert.doesNotMatch(await soulctl("journal list --incarnation app --host b.test"), /serial/);
    const { total } = await admin("run.list");
    await assert.rejects(soulctl("journal close --incarnation app --host b.test"), /no open entry/);
    await soulctl("journal close --incarnation app --host A.test --reason repaired");
    assert.deepEqual([await readStatus(), (await admin("run.list")).total], [
      "ready null 2",
      total,
    ]);
    await soulctl(others);
    await soulctl("incarnation check-drift app");
  });

  await t.step("a push holds the journal of its destiny on its hosts", async () => {
    const params = { cmd: "until test -e go; do sleep 0.1; done", cwd: folder };
    await stack.commit("gate", {
      "destiny.yml": "name: gate",
      "tasks/main.yml": JSON.stringify([
        { module: "core.cmd.shell", params, register: "gate" },
        { module: "core.noop.run", params: {}, onchanges: ["gate"] },
      ]),
    }, "v1");
    await soulctl(`settings set --default-destiny-source file://${folder}/git/{name}`);
    const push = async (...inventory: string[]) =>
      (await admin("push.apply", { destiny: "gate@v1", inventory })).apply_id;
    const runs = [await push("a.test"), await push("b.test")];
    await assert.rejects(push("b.test", "c.test"), /still applying .*gate.* to b.test/);
    await assert.rejects(
      soulctl("journal close --destiny gate@v1 --host b.test"),
      /still applying/,
    );
    await until("both pushes have entries", async () => (await admin("push.journal")).total === 2);
    await admin("role.create", { name: "one", permissions: ["push.* on host=a.test"] });
    const scoped = byRest(
      first.url,
      (await admin("operator.create", { aid: "one", roles: ["one"] })).jwt,
    );
    assert.deepEqual(await column(scoped("push.journal"), "sid"), ["a.test"]);
    await assert.rejects(
      scoped("push.journal-close", { destiny: "gate", sid: "b.test" }),
      /forbidden/,
    );
    Deno.writeTextFileSync(`${folder}/go`, "");
    for (const run of runs) await succeeds(stack, run);
    await succeeds(stack, push("b.test"));
  });

  await t.step("an upgrade migrates the state only when no work is open", async () => {
    await cancelBackup();
    await stack.commit(name, { ...filesIn(folder), "README.md": "corrected" }, "fix");
    await stack.commit(name, {
      ...filesIn(folder),
      ...serviceFiles({}, { state_schema_version: 2 }),
      "migrations/001_to_002.yml": JSON.stringify({
        from_version: 1,
        to_version: 2,
        transform: [{ set: { path: "state.release", value: 3 } }],
      }),
    }, "next");
    const upgrade = (to_version: string) => admin("incarnation.upgrade", { name, to_version });
    await assert.rejects(upgrade("next"), /journal has the open entry/);
    await upgrade("fix");
    assert.match(await readStatus(), /^drift \w+ 2$/);
    await succeeds(stack, start("backup"));
    await upgrade("next");
    assert.match(await readStatus(), /^drift \w+ 3$/);
  });
});
