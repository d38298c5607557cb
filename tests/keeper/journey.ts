// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A test sequence that calls every API operation once, as an operator would. Each interface to the
 * Keeper must give the same results.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { Keeper } from "../../soulstack/keeper/serve.ts";
import { parseSoulConfig } from "../../soulstack/soul/daemon/config.ts";
import { onboard } from "../../soulstack/soul/daemon/onboard.ts";
import {
  ended,
  GATE,
  serviceFiles,
  shell,
  soulDocument,
  startAgent,
  succeeds,
  until,
  untilOnline,
} from "./agents.ts";
import type { Stack } from "./harness.ts";
import { runAdHoc } from "./journey_ad_hoc.ts";
import { type Ask, column, type Reply } from "./operator.ts";

/** Calls every API operation. `name` is used for every object that it creates. */
export async function callAllOperations(
  stack: Stack,
  { fleet }: Keeper,
  ask: Ask,
  name: string,
): Promise<void> {
  const sid = `${name}.example.org`;
  assert.equal(
    (await ask("soul.create", { sid: ` ${sid.toUpperCase()}.`, transport: "agent" })).sid,
    sid,
  );
  await assert.rejects(ask("soul.create", { sid, transport: "ssh" }), /soul-already-exists/);
  await assert.rejects(ask("soul.soulprint", { sid }), /soulprint-not-received/);
  await assert.rejects(ask("soul.issue-token", { sid }), /bootstrap-token-active/);
  const document = soulDocument(stack, sid, [fleet.ports]);
  await onboard(
    parseSoulConfig(document),
    sid,
    (await ask("soul.issue-token", { sid, force: true })).bootstrap_token,
  );
  assert.deepEqual(await column(ask("soul.list", { status: "disconnected" }), "sid"), [sid]);
  const stopAgent = startAgent(stack, document);
  await untilOnline(fleet, sid);
  assert.equal((await ask("soul.soulprint", { sid })).typed_facts.hostname, name);
  for (
    const [change, covens] of [
      [{ mode: "append", labels: ["b", "a", "b"] }, ["a", "b"]],
      [{ mode: "remove", label: "a", dry_run: true }, ["a", "b"]],
      [{ mode: "remove", label: "a" }, ["b"]],
      [{ mode: "replace", label: name }, [name]],
    ] as const
  ) {
    assert.equal(
      (await ask("soul.coven-assign", {
        ...change,
        selector: { sids: [sid], status: "connected" },
      })).changed,
      1,
    );
    assert.deepEqual((await ask("soul.get", { sid })).covens, covens);
  }
  assert.deepEqual(await column(ask("soul.list", { coven: [name] }), "online"), [true]);

  for (const part of [register, operate, push, runAdHoc, manageCloud, managePermissions]) {
    await part(ask, name, sid, stack);
  }

  const history = await ask("soul.history", { sid });
  assert.ok(history.total > 5);
  assert.equal((await ask("soul.transport", { sid, transport: "ssh" })).transport, "ssh");
  assert.deepEqual(await ask("soul.history", { sid }), history);
  await stopAgent();
  await ask("soul.ssh-target.update", { sid, ssh_port: 2222 });
  assert.deepEqual((await ask("soul.ssh-target.update", { sid, ssh_user: "ops" })).ssh_target, {
    ssh_port: 2222,
    ssh_user: "ops",
  });
  await ask("soul.revoke", { sid, reason: "sold" });
  assert.equal((await ask("soul.get", { sid })).status, "revoked");
  await ask("soul.delete", { sid });
  await assert.rejects(ask("soul.get", { sid }), /not-found/);
  assert.deepEqual(
    await column(
      ask("audit.read", {
        type: "soul.revoked",
        source: name,
        started_after: "2020-01-01T00:00:00+02:00",
      }),
      "payload",
    ),
    [{ sid, reason: "sold" }],
  );
  assert.deepEqual(await column(ask("cluster.get"), "kid"), ["a", "b"]);
  assert.ok((await column(ask("module.list"), "name")).includes("core.file.present"));
  assert.equal((await ask("module.get", { name: "core.file.present" })).params.path.required, true);
}

async function register(
  ask: Ask,
  name: string,
  _: string,
  { folder, commit }: Stack,
): Promise<void> {
  const input = { text: { type: "string", required: true } };
  await commit(`destiny-${name}`, {
    "destiny.yml": JSON.stringify({ name, input }),
    "tasks/main.yml": JSON.stringify([
      {
        name: "Write",
        module: "core.file.present",
        params: { path: `${folder}/${name}.txt`, content: "${ input.text }" },
      },
      {
        name: "Linger",
        module: "core.exec.run",
        when: "input.text == 'slow'",
        params: { cmd: "sleep", args: ["100"] },
      },
    ]),
  }, "v1");
  const git = await commit(
    name,
    serviceFiles({
      converge: {
        create: true,
        input,
        state_changes: [{ set: "text", value: "${ input.text }" }],
        tasks: [{ name: "Write", apply: { destiny: name, input: { text: "${ input.text }" } } }],
      },
      slow: { tasks: [shell("Wait", folder, GATE)] },
      destroy: { tasks: [shell("Remove", folder, `rm ${name}.txt`)] },
    }, { destiny: [{ name, ref: "v1" }] }),
    "v1",
  );
  const settings = { default_destiny_source: `${folder}/git/destiny-{name}` };
  await ask("settings.update", settings);
  assert.deepEqual(await ask("settings.get"), settings);
  await assert.rejects(
    ask("service.register", { name, git: `${git}-none`, ref: "v1" }),
    /git-unreachable/,
  );
  await ask("service.register", { name, git, ref: "main" });
  await ask("service.update", { name, ref: "v1", refresh: "1h" });
  assert.equal((await ask("service.get", { name })).ref, "v1");
  assert.deepEqual(await column(ask("service.refs", { name }), "name"), ["main", "v1"]);
  assert.deepEqual(await column(ask("service.scenarios", { name }), "kind"), [
    "create",
    "destroy",
    "operation",
  ]);
  assert.deepEqual(await column(ask("service.dependencies", { name }), "name"), [name]);
  assert.deepEqual((await ask("service.state-schema", { name })).state_schema, { type: "object" });
}

async function operate(ask: Ask, name: string, sid: string, stack: Stack): Promise<void> {
  const [creation, file, reason] = [
    { name, service: name, covens: [name] },
    `${stack.folder}/${name}.txt`,
    "looked",
  ];
  await assert.rejects(
    ask("incarnation.create", { ...creation, input: { txet: "one" } }),
    /validation-failed.*txet/s,
  );
  const { apply_id } = await ask("incarnation.create", { ...creation, input: { text: "one" } });
  await succeeds(stack, apply_id);
  assert.equal(Deno.readTextFileSync(file), "one");
  assert.deepEqual((await ask("incarnation.get", { name })).state, { text: "one" });
  assert.deepEqual((await ask("incarnation.traits-set", { name, traits: { a: 1 } })).traits, {
    a: 1,
  });
  assert.equal((await ask("run.get", { name, apply_id })).hosts[0].status, "success");
  assert.deepEqual(await column(ask("run.tasks", { name, apply_id, sid }), "status"), [
    "changed",
    "skipped",
  ]);
  assert.deepEqual(await column(ask("soul.list", { incarnation: name }), "sid"), [sid]);
  assert.equal((await ask("soul.list", { incarnation: "other" })).total, 0);
  const { items: scenarios } = await ask("incarnation.scenarios", { name });
  assert.deepEqual(
    scenarios.map(({ reusable_input: _input, input_version: _version, ...rest }: Reply) => rest),
    (await ask("service.scenarios", { name })).items,
  );
  const grid = await ask("run.grid", { name, apply_id });
  assert.deepEqual(grid.tasks.map((task: Reply) => task.name), ["Write", "Linger"]);
  assert.deepEqual(grid.results, [
    { task: 0, sid, plan_index: 0, status: "changed" },
    { task: 1, sid, plan_index: 1, status: "skipped" },
  ]);
  assert.deepEqual(await ask("run.grid", { name, apply_id, after: grid.cursor }), {
    ...grid,
    tasks: [],
    results: [],
  });
  assert.ok((await ask("me.grants", { incarnation: name })).granted.includes("incarnation.run"));
  const check = await ask("incarnation.start-drift-check", { name });
  await succeeds(stack, check.apply_id);
  assert.deepEqual(
    await column(ask("incarnation.runs", { name, kind: "drift" }), "drift_summary"),
    [
      { clean: 1, drifted: 0, unsupported: 0, failed: 0 },
    ],
  );
  assert.deepEqual(await column(ask("incarnation.history", { name }), "apply_id"), [apply_id]);
  Deno.writeTextFileSync(file, "by hand");
  const drifted = await ask("incarnation.check-drift", { name });
  assert.equal(drifted.summary.drifted, 1);
  await succeeds(stack, (await ask("run.apply", { name, apply_id: drifted.apply_id })).apply_id);
  assert.equal(Deno.readTextFileSync(file), "one");
  const changeHosts = async (mode: string, role?: string) =>
    (await ask("incarnation.update-hosts", { name, mode, hosts: [{ sid, role }] })).hosts;
  for (
    const [tool, more] of [["incarnation.run", { scenario: "slow", batch: "1" }], [
      "incarnation.rerun-last",
      {
        reason,
      },
    ]] as const
  ) {
    const { apply_id } = await ask(tool, { name, ...more });
    await until(
      "the host works",
      async () => (await stack.sql`select from run_requests where status = 'dispatched'`).count,
    );
    await assert.rejects(changeHosts("remove"), /incarnation-locked/);
    await ask("run.cancel", { name, apply_id });
    assert.equal((await ended(stack, apply_id)).status, "cancelled");
  }
  await assert.rejects(ask("incarnation.run", { name, scenario: "slow" }), /incarnation-locked/);
  assert.equal((await ask("incarnation.unlock", { name, reason })).previous_status, "error_locked");
  assert.deepEqual(await column(ask("incarnation.journal", { name }), "kind"), ["batch"]);
  await ask("incarnation.journal-close", { name, sid, reason });
  assert.deepEqual(await changeHosts("remove"), []);
  await assert.rejects(changeHosts("remove"), /no member/);
  assert.deepEqual(await changeHosts("replace", "main"), [{ sid, role: "main" }]);
  assert.deepEqual(await changeHosts("append"), [{ sid, role: "main" }]);
  await ask("incarnation.upgrade", { name, to_version: "main" });
  assert.deepEqual(await column(ask("incarnation.list", { status: "drift" }), "service_version"), [
    "main",
  ]);
  await assert.rejects(ask("service.deregister", { name }), /destroy them first/);
  await succeeds(
    stack,
    (await ask("incarnation.destroy", { name, allow_destroy: false })).apply_id,
  );
  assert.throws(() => Deno.statSync(file));
  assert.deepEqual(await column(ask("incarnation.runs", { name, limit: 1 }), "scenario"), [
    "destroy",
  ]);
  assert.equal((await ask("run.list", { service: name, offset: 99 })).total, 8);
  assert.equal((await ask("run.stats", { incarnation: name })).cancelled, 2);
  await ask("service.deregister", { name });
  assert.equal((await ask("service.list")).total, 0);
}

async function push(ask: Ask, name: string, sid: string, stack: Stack): Promise<void> {
  assert.equal((await ask("destiny.get", { name, ref: "v1" })).input_schema.text.type, "string");
  const { apply_id } = await ask("push.apply", {
    inventory: [sid],
    destiny: `${name}@v1`,
    input: { text: "slow" },
    batch: "1",
  });
  await until(
    "the file is written",
    async () => (await ask("push.tasks", { apply_id, status: "changed" })).total,
  );
  assert.deepEqual(await column(ask("push.list", { limit: 1 }), "status"), ["running"]);
  await ask("push.cancel", { apply_id });
  await ended(stack, apply_id);
  assert.equal((await ask("push.get", { apply_id })).status, "cancelled");
  assert.deepEqual(await column(ask("push.journal", { destiny: name }), "sid"), [sid]);
  await ask("push.journal-close", { destiny: name, sid });
}

async function manageCloud(ask: Ask, name: string, _: string, { services }: Stack): Promise<void> {
  const stored = () => services.vault.secrets.get(`secret/keeper/providers/${name}`);
  const provider = { name, type: "aws", region: "north", credentials: { id: "first" } };
  await assert.rejects(ask("profile.create", { name, provider: name }), /no provider/);
  await ask("provider.create", provider);
  await assert.rejects(
    ask("provider.create", { ...provider, credentials: { id: "second" } }),
    /provider-already-exists/,
  );
  assert.deepEqual(stored(), { id: "first" });
  assert.deepEqual((await ask("provider.list")).items, [await ask("provider.get", { name })]);
  await ask("profile.create", { name, provider: name, params: { cores: 2 } });
  assert.deepEqual((await ask("profile.get", { name })).params, { cores: 2 });
  await assert.rejects(ask("provider.delete", { name }), /provider-has-profiles/);
  await ask("profile.delete", { name });
  await ask("provider.delete", { name });
  assert.deepEqual([(await ask("profile.list")).total, stored()], [0, undefined]);
}

async function managePermissions(ask: Ask, name: string): Promise<void> {
  const aid = name;
  const permissions = await column(ask("permission.list"), "name");
  await ask("role.create", { name });
  assert.deepEqual((await ask("role.update", { name, permissions })).permissions, permissions);
  await ask("operator.create", { aid });
  await ask("role.grant-operator", { name, aid });
  assert.deepEqual((await ask("operator.get", { aid })).roles, [name]);
  await ask("role.revoke-operator", { name, aid });
  assert.deepEqual(
    (await column(ask("operator.list"), "roles")).flat(),
    (await ask("me.permissions")).roles,
  );
  await ask("role.delete", { name });
  assert.deepEqual(await column(ask("role.list"), "name"), ["cluster-admin"]);
  await ask("operator.issue-token", { aid });
  await ask("operator.revoke", { aid });
  await assert.rejects(ask("operator.issue-token", { aid }), /no active operator/);
}
