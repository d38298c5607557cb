// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import assert from "node:assert/strict";
import { ended, serviceFiles, shell, succeeds } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { byRest } from "./operator.ts";
import { startKeeperPair, TIMINGS } from "./site.ts";

function filesIn(folder: string): Record<string, string> {
  const input = {
    port: { type: "integer", default: 80 },
    word: { type: "string", secret: true },
  };
  const write = {
    module: "core.file.present",
    register: "conf",
    params: { path: `${folder}/conf`, content: "${ input.port }" },
  };
  const state_changes = [{ set: "port", value: "${ input.port }" }];
  const restart = shell("restart", folder, "test ! -e broken", { onchanges: ["conf"] });
  return serviceFiles({
    converge: { create: true, input, state_changes, tasks: [write, restart] },
    set_port: { input, state_changes, tasks: [write] },
    stamp: {
      tasks: [{
        module: "core.vault.kv-present",
        on: "keeper",
        register: "made",
        params: { targets: [{ path: "secret/services/app" }] },
      }, {
        module: "core.file.present",
        params: { path: `${folder}/stamp`, content: "${ string(now()) }" },
      }],
    },
    upgrade: {
      input,
      state_changes,
      tasks: [{
        module: "core.exec.run",
        register: "version",
        changed_when: false,
        params: { cmd: "cat", args: [`${folder}/conf`], read_only: true },
      }, {
        serial: 1,
        when: "int(register.version.stdout) != input.port",
        block: [write, shell("start", folder, "test ! -e broken")],
      }],
    },
  });
}

stackTest("checks, stored input and locks", async (stack, t) => {
  const { admin, soulctl, folder, register, operator, first, second } = await startKeeperPair(
    stack,
  );
  const name = "app";
  const readPort = () => Deno.readTextFileSync(`${folder}/conf`).trim();
  const readStatus = async () => (await admin("incarnation.get", { name })).status;
  const start = async (scenario: string, input: object, more = {}) =>
    (await admin("incarnation.run", { name, scenario, input, ...more })).apply_id;
  const check = async (scenario: string, input: object) => {
    const apply_id = await start(scenario, input, { dry_run: true });
    await succeeds(stack, apply_id);
    return { name, apply_id };
  };
  await register(name, filesIn(folder));
  await soulctl("incarnation create app --service app --coven dev -i port=81 --wait");

  await t.step("soulctl applies the check that it names, once", async () => {
    const shown = await soulctl("incarnation run app converge -i port=82 --dry-run");
    const [, apply = ""] = /Apply these changes with: soulctl (.*)/.exec(shown) ?? [];
    await soulctl(`${apply} --wait`);
    assert.equal(readPort(), "82");
    await assert.rejects(soulctl(apply), /run \w+ has used "app" since: check again/);
  });

  await t.step("converge keeps a newer state, and a reset is explicit", async () => {
    await soulctl("incarnation run app set_port -i port=83 --wait");
    await soulctl("incarnation run app converge --wait");
    assert.equal(readPort(), "83");
    await assert.rejects(soulctl("incarnation run app converge --reset port -i port=1"), /both/);
    await soulctl("incarnation run app converge --reset port --wait");
    assert.equal(readPort(), "80");
    assert.deepEqual((await admin("run.list")).items[0].input, {});
  });

  await t.step("a check keeps its time, and outlasts other checks", async () => {
    const saved = await check("stamp", {});
    await soulctl("incarnation check-drift app");
    const { items } = await admin("run.tasks", { ...saved, sid: "a.test" });
    const viewer = await operator("viewer", "incarnation.history", "incarnation.check-drift");
    await assert.rejects(viewer("run.apply", saved), /forbidden/);
    const { apply_id } = await admin("run.apply", saved);
    await succeeds(stack, apply_id);
    assert.ok(items[0].diff.includes(`+${Deno.readTextFileSync(`${folder}/stamp`)}`));
    await assert.rejects(admin("run.apply", { name, apply_id }), /is not a dry run/);
  });

  await t.step("a change of the hosts or the journal outdates a check", async () => {
    const first = await check("converge", { port: 84 });
    const hosts = [{ sid: "b.test" }];
    await admin("incarnation.update-hosts", { name, mode: "append", hosts });
    await assert.rejects(admin("run.apply", first), /check-outdated.*hosts/);
    await admin("incarnation.update-hosts", { name, mode: "remove", hosts });
    Deno.writeTextFileSync(`${folder}/broken`, "");
    await ended(stack, (await admin("run.apply", first)).apply_id);
    Deno.removeSync(`${folder}/broken`);
    const second = await check("converge", {});
    await assert.rejects(admin("run.apply", second), /incarnation-locked/);
    await admin("incarnation.unlock", { name, reason: "seen" });
    await admin("incarnation.journal-close", { name, sid: "a.test" });
    await assert.rejects(admin("run.apply", second), /check-outdated.*journal/);
    assert.deepEqual([readPort(), await readStatus()], ["84", "drift"]);
  });

  await t.step("only the newest checks stay saved", async () => {
    const oldest = await check("converge", {});
    for (let count = 0; count < 10; count++) await check("converge", {});
    await assert.rejects(admin("run.apply", oldest), /no longer saved/);
  });

  await t.step("a repeat that leaves work open keeps the lock and the input", async () => {
    Deno.writeTextFileSync(`${folder}/broken`, "");
    await ended(stack, await start("upgrade", { port: 85 }));
    Deno.removeSync(`${folder}/broken`);
    const repeat = "incarnation rerun-last app --reason again --wait";
    assert.match(await soulctl(repeat, 1), /journal_open/);
    assert.equal(await readStatus(), "error_locked");
    await admin("incarnation.journal-close", { name, sid: "a.test" });
    await soulctl(repeat);
    assert.deepEqual((await admin("incarnation.get", { name })).state, { port: 85 });
  });

  await t.step("a schedule shows its input, and a colleague can change its time", async () => {
    const colleague = await operator("colleague", "cadence.*", "incarnation.*");
    const cadence_id = "nightly";
    await admin("cadence.create", {
      name: cadence_id,
      kind: "scenario",
      scenario_name: "converge",
      target: { service: name },
      input: { port: 86, word: "MARKED-1" },
      schedule_kind: "interval",
      interval_seconds: 86_400,
    });
    const update = (fields: object) => colleague("cadence.update", { cadence_id, ...fields });
    const retimed = await update({ interval_seconds: 90_000 });
    assert.deepEqual(
      [retimed.interval_seconds, retimed.run_as_aid, retimed.input],
      [90_000, "admin", { port: 86, word: "REDACTED" }],
    );
    await assert.rejects(update({ target: { all: true } }), /belongs to "admin"/);
    await assert.rejects(update({ input: { ...retimed.input, port: 87 } }), /each secret again/);
    assert.equal((await update({ input: { port: 87 } })).run_as_aid, "colleague");
    assert.equal((await admin("cadence.update", { cadence_id, batch: "1" })).run_as_aid, "admin");
  });

  await t.step("a schedule of an earlier release shows that it has no input", async () => {
    const cadence_id = "nightly";
    const readAsStoredEarlier = async () => {
      await stack.sql`update cadences set input = null`;
      return (await admin("cadence.get", { cadence_id })).input;
    };
    assert.equal(await readAsStoredEarlier(), undefined);
    await admin("cadence.update", { cadence_id, input: {} });
    assert.deepEqual(await readAsStoredEarlier(), {});
  });

  await t.step("converge starts from the defaults, and not from its own result", async () => {
    const limits = {
      type: "object",
      additional_properties: false,
      default: { files: 1, tasks: 2 },
      properties: { files: { type: "integer" }, tasks: { type: "integer", default: 9 } },
    };
    const content = "${ input.root } ${ input.limits.files } ${ input.limits.tasks }";
    const converge = {
      create: true,
      input: { root: { type: "string", default: "/srv" }, limits },
      state_changes: [{ set: "root", value: "${ input.root }/site" }],
      tasks: [{ module: "core.file.present", params: { path: `${folder}/conf`, content } }],
    };
    await register("site", serviceFiles({ converge }, { name: "site" }));
    await assert.rejects(
      soulctl("incarnation create site --service site --coven nobody"),
      /No host is selected/,
    );
    await soulctl("incarnation create site --service site --coven dev --wait");
    await soulctl('incarnation run site converge -i limits={"files":3} --wait');
    assert.equal(readPort(), "/srv 3 2");
    await assert.rejects(soulctl("incarnation run site converge --reset limits.file"), /"files"/);
  });

  await t.step("a check outlasts a new commit and a restart of the Keepers", async () => {
    const saved = await check("converge", { port: 90 });
    await stack.commit(name, serviceFiles({ converge: { tasks: [] } }));
    await Promise.all([first.close(), second.close()]);
    const grpc = { event_stream: { addr: `127.0.0.1:${first.fleet.ports.eventStream}` } };
    const { url } = await stack.startKeeper("a", { ...TIMINGS, listen: { grpc } });
    await succeeds(stack, (await byRest(url, stack.token)("run.apply", saved)).apply_id);
    assert.equal(readPort(), "90");
  });
});
