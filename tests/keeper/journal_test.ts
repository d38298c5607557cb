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
        always: [shell("rm paused")],
      }],
    },
  });
}

stackTest("an incarnation is not green while work is open", async (stack, t) => {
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
      assert.match(String((await ended(stack, await start(scenario))).error), /"always".*"backup"/);
      assert.equal(await readStatus(), "drift null undefined");
    }
    await succeeds(stack, start("backup"));
    assert.ok(!existsSync(`${folder}/paused`));
    assert.equal(await readStatus(), "ready null undefined");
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
});
