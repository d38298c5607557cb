// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Copies large files from Git and from a folder: through an agent, over SSH and locally. */

import { match, ok, strictEqual } from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync } from "node:fs";
import { registerHost } from "../../soulstack/keeper/hosts/registry.ts";
import { createIncarnation } from "../../soulstack/keeper/incarnations/create.ts";
import { cancelRun, runScenario } from "../../soulstack/keeper/incarnations/operate.ts";
import { jsonb } from "../../soulstack/keeper/store/records.ts";
import { outputOf } from "../../soulstack/soul/testing.ts";
import { BATUTA, BATUTA_IN_SHELL } from "../support/program.ts";
import { addHost, ADMIN, ended, FAST_TIMINGS, serviceFiles, succeeds, until } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { HAS_SSHD, startSshd } from "./sshd.ts";

stackTest("large files reach hosts over every transport", async (stack, t) => {
  if (!HAS_SSHD) return void await t.step({ name: "needs sshd", ignore: true, fn() {} });
  const [{ folder, sql }, sshd] = [stack, await startSshd(stack)];
  const [out, source, soul_path] = [`${folder}/out`, `${folder}/git/app`, `${folder}/batuta`];
  Deno.writeTextFileSync(
    soul_path,
    `#!/bin/sh\nHOME='${Deno.env.get("HOME")}' DENO_DIR='${
      Deno.env.get("DENO_DIR") ?? ""
    }' exec ${BATUTA_IN_SHELL} "$@"\n`,
    { mode: 0o755 },
  );
  const tasks = [
    {
      module: "core.directory.copied",
      params: { source: "files/tree", path: `${out}/tree`, parents: true },
    },
    { module: "core.file.copied", params: { source: "files/image", path: `${out}/image` } },
  ];
  await stack.register("app", {
    ...serviceFiles({ copy: { tasks } }),
    "files/image": randomBytes(3 << 20).toHex(),
    "files/tree/large": randomBytes(3_000_001).toHex(),
    "files/tree/small": "small",
    "files/tree/empty": "",
  });
  const [first, second] = [
    await stack.startKeeper("a", { ...FAST_TIMINGS, push: sshd.push }),
    await stack.startKeeper("b", { ...FAST_TIMINGS, push: sshd.push }),
  ];
  const { fleet } = first;
  await addHost(stack, second.fleet, "agent.test", [], [second.fleet.ports, fleet.ports]);
  await registerHost(fleet, ADMIN, { sid: "ssh.test", transport: "ssh" });
  await sql`update souls set ssh_target = ${jsonb(sql, { ...sshd.target, soul_path })}`;
  const start = (name: string) => runScenario(fleet, ADMIN, name, "copy");
  const compareAndClear = async () => {
    await outputOf(["diff", "-rq", `${source}/files`, out]);
    Deno.removeSync(out, { recursive: true });
  };

  for (const name of ["agent", "ssh"]) {
    await t.step(`from a Keeper by ${name}`, async () => {
      await createIncarnation(fleet, ADMIN, {
        name,
        service: "app",
        hosts: [{ sid: `${name}.test` }],
      });
      await succeeds(stack, start(name));
      await compareAndClear();
    });
  }

  await t.step("from soulctl, locally and over SSH", async () => {
    const apply = (...flags: string[]) =>
      outputOf([...BATUTA, "soulctl", "apply", source, "copy", ...flags], folder, {
        ...Deno.env.toObject(),
        XDG_STATE_HOME: `${folder}/state`,
      });
    await apply();
    match(await apply(), /^0 changed, 2 ok/m);
    await compareAndClear();
    Deno.writeTextFileSync(`${folder}/hosts`, `127.0.0.1 soul_path=${soul_path}\n`);
    Deno.writeTextFileSync(
      `${folder}/ssh_config`,
      `Port ${sshd.target.ssh_port}\nIdentityFile ${sshd.folder}/user\nUserKnownHostsFile ${folder}/known\nStrictHostKeyChecking accept-new\n`,
    );
    await apply("-I", "hosts", "--ssh-config", "ssh_config", "--agent-executable", "/bin/true");
    await compareAndClear();
  });

  /** Starts a run, and returns once a Keeper has dropped the agent's request for a second part. */
  const startStalled = async ({ exchange }: typeof fleet) => {
    let isStalled = false;
    const receive = exchange.receive.bind(exchange);
    exchange.receive = (link, message) => {
      const { payload } = message;
      if (payload.case === "pluginRequest" && payload.value.offset > 0) isStalled = true;
      else receive(link, message);
    };
    const run = await start("agent");
    await until("the transfer has begun", () => isStalled);
    ok(run);
    return run;
  };

  await t.step("another Keeper continues the transfer of one that stops", async () => {
    const run = await startStalled(second.fleet);
    await second.close();
    await succeeds(stack, run);
    await compareAndClear();
  });

  await t.step("a canceled transfer leaves the old file", async () => {
    Deno.mkdirSync(`${out}/tree`, { recursive: true });
    Deno.writeTextFileSync(`${out}/tree/large`, "old");
    const run = await startStalled(fleet);
    await cancelRun(fleet, ADMIN, run);
    strictEqual((await ended(stack, run)).status, "cancelled");
    strictEqual(Deno.readTextFileSync(`${out}/tree/large`), "old");
    strictEqual(readdirSync(`${out}/tree`).sort().join(), "empty,large");
  });
});
