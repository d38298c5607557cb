// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert";
import { existsSync, readdirSync } from "node:fs";
import { freeTcpPort } from "../support/ports.ts";
import { startChild } from "../../lib/base/child.ts";
import { writeExecutable } from "../support/program.ts";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { registerHost } from "../../soulstack/keeper/hosts/registry.ts";
import { createIncarnation } from "../../soulstack/keeper/incarnations/create.ts";
import { cancelRun, runScenario } from "../../soulstack/keeper/incarnations/operate.ts";
import { Ssh } from "../../soulstack/keeper/links/ssh.ts";
import { pushDestiny } from "../../soulstack/keeper/push/apply.ts";
import { jsonb } from "../../soulstack/keeper/store/records.ts";
import { openVault } from "../../soulstack/keeper/vault/vault.ts";
import { hasProgram, runProgram } from "../support/run_program.ts";
import {
  addHost,
  ADMIN,
  ended,
  FAST_TIMINGS,
  GATE,
  serviceFiles,
  shell,
  succeeds,
  until,
} from "./agents.ts";
import { stackTest } from "./harness.ts";
import { byRest } from "./operator.ts";
import { postRun, startKeeperProcess } from "./processes.ts";
import { HAS_SSHD, startSshd } from "./sshd.ts";

stackTest("hosts behind a real sshd", async (stack, t) => {
  if (!HAS_SSHD) return void await t.step({ name: "needs sshd", ignore: true, fn() {} });
  const { folder, sql } = stack;
  const [executable, sshd] = [`${folder}/batuta`, await startSshd(stack)];
  await writeExecutable(executable);
  const start = (kid: string, keep: boolean) =>
    stack.startKeeper(kid, { ...FAST_TIMINGS, push: { ...sshd.push, executable, keep } });
  const first = await start("one", false);
  let [{ fleet, url }, second] = [first, first];
  const path = `${folder}/out/\${ soulprint.self.sid }`;
  const tasks = [
    {
      name: "folder",
      module: "core.directory.present",
      params: { path, parents: true },
      register: "made",
    },
    {
      name: "file",
      module: "core.file.present",
      params: { path: "${ register.made.path }/motd", content: "hello\n" },
    },
  ];
  await stack.register(
    "app",
    serviceFiles({
      go: { create: true, tasks },
      slow: { create: true, tasks: [shell("gate", folder, GATE)] },
      steps: {
        create: true,
        tasks: [shell("gate", folder, GATE), shell("after", folder, 'echo >>"$I.after"')],
      },
    }),
  );
  await stack.commit("motd", {
    "destiny.yml": "name: motd",
    "tasks/main.yml": JSON.stringify(tasks),
  }, "v1");
  await sql`insert into settings (key, value) values ('default_destiny_source', ${`file://${folder}/git/{name}`})`;
  await addHost(stack, fleet, "a.test");
  for (const sid of ["b.test", "c.test", "unknown.test"]) {
    await registerHost(fleet, ADMIN, { sid, transport: "ssh" });
  }
  await sql`update souls set ssh_target = ${jsonb(sql, sshd.target)}`;
  const create = (name: string, create_scenario: string) =>
    createIncarnation(fleet, ADMIN, {
      name,
      service: "app",
      create_scenario,
      hosts: [{ sid: "a.test" }],
    });
  const push = (...inventory: string[]) =>
    pushDestiny(fleet, ADMIN, { destiny: "motd@v1", inventory });
  const began = (name: string) =>
    until("the task runs", () => existsSync(`${folder}/${name}.a.test.began`));

  await t.step(
    "S9 S27 S29 S30 S31 S32: the same plan by agent and by SSH gives the same events, and leaves no files or processes",
    async () => {
      const eventsOf = async (run = "") => {
        await succeeds(stack, run);
        return [
          ...await sql`select name, status, notes, diff from task_results where run = ${run} order by id`,
        ];
      };
      const pulled = await eventsOf(await create("site", "go"));
      Deno.removeSync(`${folder}/out`, { recursive: true });
      await sql`update souls set transport = 'ssh'`;
      await until(
        "the agent's stream has ended",
        async () => (await fleet.presence.online(["a.test"])).size === 0,
      );
      deepStrictEqual(await eventsOf(await runScenario(fleet, ADMIN, "site", "go")), pulled);
      strictEqual(Deno.readTextFileSync(`${folder}/out/a.test/motd`), "hello\n");
      strictEqual(
        (await sql`select from run_hosts where sid = 'a.test' and status = 'success'`).count,
        2,
      );
      deepStrictEqual([readdirSync(sshd.home), existsSync(sshd.target.soul_path)], [[], false]);
      doesNotMatch(await runProgram("ps", ["-eww", "-o", "args"]), new RegExp(`${sshd.home}/soul`));
    },
  );
  await t.step("a packed Keeper sends its own executable", async () => {
    await first.close();
    const { url, end } = await startKeeperProcess(stack, "packed", { push: sshd.push }, [
      executable,
    ]);
    await succeeds(stack, postRun(stack, url, "incarnations/site/scenarios/go", {}));
    await end("SIGTERM");
  });
  await t.step(
    "a run is cancelled over SSH, and push.keep leaves the executable on the host",
    async () => {
      ({ fleet, url } = second = await start("two", true));
      const run = await create("cancelled", "slow") ?? "";
      await began("cancelled");
      await cancelRun(fleet, ADMIN, run);
      strictEqual((await ended(stack, run)).hosts, "cancelled");
      deepStrictEqual([readdirSync(sshd.home), existsSync(sshd.target.soul_path)], [[], true]);
      Deno.removeSync(executable);
    },
  );
  await t.step(
    "a push continues on other hosts when one host fails and one host key is not trusted",
    async () => {
      Deno.writeTextFileSync(`${folder}/out/b.test`, "in the way");
      const end = await ended(stack, await push("B.test", "c.test", "c.test", "unknown.test"));
      deepStrictEqual([end.status, end.hosts], ["partial_failed", "failed success failed"]);
      ok(existsSync(`${folder}/out/c.test/motd`));
      match(
        (await ended(stack, await push("unknown.test"))).error,
        /Host key verification failed.*known_hosts_file/,
      );
      await rejects(push("nobody.test"), /not registered/);
      // Only the code cache of the installed executable stays.
      deepStrictEqual(readdirSync(sshd.home), [".cache"]);
      deepStrictEqual(readdirSync(`${sshd.home}/.cache/soul-stack`), ["runtime"]);
    },
  );
  await t.step(
    "a command runs over SSH, and an unreachable host is skipped on request",
    async () => {
      const [admin, sids] = [byRest(url, stack.token), ["c.test", "unknown.test"]];
      const { voyage_id } = await admin("voyage.start", {
        kind: "command",
        module: "core.cmd.shell",
        input: { cmd: "echo hi" },
        target: { sids },
        require_alive: true,
      });
      await until(
        "the job ends",
        async () => (await admin("voyage.get", { voyage_id })).finished_at,
      );
      const { targets } = await admin("voyage.targets", { voyage_id, with_output: true });
      deepStrictEqual([targets[0].stdout, targets[1].status], ["hi\n", "skipped"]);
      const { apply_id } = await admin("push.apply", {
        destiny: "motd@v1",
        inventory: sids,
        skip_offline: true,
      });
      strictEqual((await succeeds(stack, apply_id)).hosts, "success skipped");
    },
  );
  await t.step({
    name: "a certificate of Vault's SSH engine opens a host whose key is pinned (needs vault)",
    ignore: !hasProgram("vault"),
    async fn() {
      const [address, token, read] = [
        `127.0.0.1:${freeTcpPort()}`,
        crypto.randomUUID(),
        (name: string) => Deno.readTextFileSync(`${sshd.folder}/${name}`),
      ];
      stack.defer(
        startChild("vault", [
          "server",
          "-dev",
          `-dev-listen-address=${address}`,
          `-dev-root-token-id=${token}`,
        ], { env: { HOME: folder }, endsBy: "KILL" }).close,
      );
      Deno.writeTextFileSync(`${folder}/known hosts`, `unknown.test ${read("host.pub")}`);
      const config = parseKeeperConfig(
        stack.document("any", {
          vault: { addr: `http://${address}`, token },
          push: {
            ssh_config_file: sshd.push.ssh_config_file,
            known_hosts_file: `${folder}/known hosts`,
            identities: { default: { vault_mount: "ssh", vault_role: "push" } },
          },
        }),
      );
      const vault = await until(
        "Vault serves",
        () => openVault(config.vault, stack.log).catch(() => undefined),
      );
      stack.defer(() => vault.close());
      await vault.call("POST", "sys/mounts/ssh", { type: "ssh" });
      await vault.call("POST", "ssh/config/ca", {
        private_key: read("ca"),
        public_key: read("ca.pub"),
      });
      await vault.call("POST", "ssh/roles/push", {
        key_type: "ca",
        allow_user_certificates: true,
        allowed_users: sshd.target.ssh_user,
      });
      const { messages, close } = await new Ssh({ ...fleet, vault, config }).visit(
        "unknown.test",
        sshd.target,
        fleet.signal,
      );
      close();
      await rejects(Array.fromAsync(messages), /ssh exited with code 0/);
    },
  });
  await t.step(
    "a Keeper that is closed lets a task end, and the next continues the run",
    async () => {
      const run = await create("moved", "steps");
      await began("moved");
      const closed = second.close();
      await until(
        "it waits",
        () => stack.logs.join().includes("waiting for the tasks that run over SSH"),
      );
      Deno.writeTextFileSync(`${folder}/moved.go`, "");
      await closed;
      ok(!existsSync(`${folder}/moved.after`));
      ({ fleet } = await start("next", false));
      await succeeds(stack, run);
      deepStrictEqual(
        ["a.test.began", "after"].map((name) => Deno.readTextFileSync(`${folder}/moved.${name}`)),
        ["\n", "\n"],
      );
    },
  );
  await t.step("a task whose Keeper stops is not sent again by the next Keeper", async () => {
    const run = await create("cut", "slow");
    await began("cut");
    const stopped = fleet.stop();
    Deno.writeTextFileSync(`${folder}/cut.go`, "");
    await Promise.all([stopped, start("three", false)]);
    strictEqual((await ended(stack, run)).hosts, "orphaned");
    strictEqual(Deno.readTextFileSync(`${folder}/cut.a.test.began`), "\n");
  });
});
