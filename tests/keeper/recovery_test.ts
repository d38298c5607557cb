// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { addHost, ended, enrol, FAST_TIMINGS, serviceFiles, shell, succeeds } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { byRest, type Reply } from "./operator.ts";

function filesIn(folder: string): Record<string, string> {
  const path = `${folder}/\${ soulprint.self.sid }`;
  const converge = {
    create: true,
    tasks: [
      {
        module: "core.file.present",
        register: "conf",
        params: { path, content: "${ soulprint.hosts.map(h, h.hostname).join(' ') }" },
      },
      shell("restart", folder, "[ ! -e busy ] && cp $H $H.running", { onchanges: ["conf"] }),
      {
        module: "core.exec.run",
        failed_when: "register.self.stdout == 'edited'",
        params: { cmd: "cat", args: [path], read_only: true },
      },
    ],
  };
  return serviceFiles({ converge, idle: { tasks: [] } });
}

stackTest("an incarnation's status matches its hosts", async (stack, t) => {
  const { fleet, url } = await stack.startKeeper("a", {
    timings: { look: FAST_TIMINGS.timings.look },
  });
  const [admin, { folder }, name] = [byRest(url, stack.token), stack, "app"];
  const get = () => admin("incarnation.get", { name });
  const run = async (scenario: string, more = {}) =>
    (await admin("incarnation.run", { name, scenario, ...more })).apply_id;
  const check = async () =>
    (await admin("incarnation.check-drift", { name })).hosts.map(({ status }: Reply) => status)
      .join();
  const running = () => Deno.readTextFileSync(`${folder}/a.test.running`);
  await stack.register(name, filesIn(folder));
  await addHost(stack, fleet, "a.test", ["web"]);

  await t.step("a failed restart is drift until a run makes it", async () => {
    Deno.writeTextFileSync(`${folder}/busy`, "");
    const created = await admin("incarnation.create", { name, service: name, covens: ["web"] });
    assert.equal((await ended(stack, created.apply_id)).status, "failed");
    Deno.removeSync(`${folder}/busy`);
    assert.equal((await admin("incarnation.unlock", { name, reason: "seen" })).status, "drift");
    await succeeds(stack, run("idle"));
    assert.equal(await check(), "drifted");
    await succeeds(stack, run("converge"));
    assert.deepEqual([running(), (await get()).status, await check()], ["a", "ready", "clean"]);
  });

  await t.step("a change outranks a failed health check", async () => {
    Deno.writeTextFileSync(`${folder}/a.test`, "edited");
    assert.deepEqual([await check(), (await get()).drift_check], ["drifted", "drifted"]);
  });

  await t.step("a new host of the coven is named, or followed once it has connected", async () => {
    await addHost(stack, fleet, "b.test", ["web"]);
    await enrol(stack, fleet, "c.test", ["web"]);
    assert.deepEqual((await get()).left_out_hosts, ["b.test", "c.test"]);
    const change = (mode: string, more = {}) =>
      admin("incarnation.update-hosts", { name, mode, ...more });
    assert.deepEqual((await change("follow")).left_out_hosts, ["c.test"]);
    await assert.rejects(change("remove", { hosts: [{ sid: "b.test" }] }), /follows its covens/);
    await succeeds(stack, run("converge"));
    assert.equal(running(), "a b");
    assert.equal((await change("pin")).hosts.length, 2);
  });

  await t.step("following needs a scope that covers every host of the covens", async () => {
    await admin("role.create", { name: "red", permissions: ["incarnation.* on trait.team=red"] });
    const red = byRest(url, (await admin("operator.create", { aid: "red", roles: ["red"] })).jwt);
    const request = { name: "new", service: name, covens: ["db"], traits: { team: "red" } };
    await assert.rejects(
      red("incarnation.create", { ...request, follow_covens: true }),
      /every host/,
    );
  });

  await t.step("an absent host keeps its facts, and locks nothing", async () => {
    // This Keeper has no SSH identity, so it cannot reach the host.
    await admin("soul.transport", { sid: "b.test", transport: "ssh" });
    assert.equal(await check(), "clean,failed");
    assert.match((await ended(stack, await run("converge"))).error, /No host was changed/);
    assert.equal((await get()).status, "ready");
    await succeeds(stack, run("converge", { skip_offline: true }));
    assert.equal(running(), "a b");
  });
});
