// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { addHost, ended, serviceFiles, succeeds, until } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { startKeeperPair } from "./site.ts";

function filesIn(cwd: string): Record<string, string> {
  const shell = (cmd: string) => ({ module: "core.cmd.shell", params: { cmd, cwd } });
  const tasks = [{ module: "core.noop.run", params: {} }];
  return serviceFiles({
    converge: { tasks },
    release: { tasks, state_changes: [{ set: "release", value: 2 }] },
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
    Deno.writeTextFileSync(`${folder}/slow`, "");
    const apply_id = await start("backup");
    await until("writes are paused", () => existsSync(`${folder}/paused`));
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
