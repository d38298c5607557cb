// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { deepStrictEqual, ok, strictEqual } from "node:assert";
import { existsSync } from "node:fs";
import { findProgram } from "../../lab/services/daemon.ts";
import { mergeDeeply } from "../../soulstack/destiny/value.ts";
import {
  enrol,
  GATE,
  incarnationState,
  serviceFiles,
  shell,
  soulDocument,
  startAgent,
  succeeds,
  until,
  untilOnline,
} from "./agents.ts";
import { type Stack, stackTest } from "./harness.ts";
import { postRun, startKeeperProcess } from "./processes.ts";
import { startRealVault } from "./real_vault.ts";

const SIDS = ["a.example.org", "b.example.org", "c.example.org", "d.example.org"];

const SHORT_TIMEOUTS = {
  timings: { lease: "2s", look: "200ms" },
  postgres: { timeout: "3s", pool: { max: 8 } },
  redis: { timeout: "1s" },
  vault: { timeout: "2s" },
};

/**
 * Returns a service whose last task needs a secret that can only be read in the middle of the run.
 */
function filesIn(folder: string) {
  const tasks = [
    shell("gate", folder, GATE.replace("$I.go", "${ input.round }.go")),
    shell("one", folder, 'echo 1 >>"$I.$H"; printf late', { register: "one" }),
    shell(
      "two",
      folder,
      `echo \${ vault('secret/services/' + register.one.stdout + '#word') } >>"$I.$H"`,
      {
        serial: 1,
      },
    ),
  ];
  return serviceFiles({
    go: {
      create: true,
      input: { round: { type: "string" } },
      tasks,
      state_changes: [{ set: "done", value: true }],
    },
  });
}

/** Moves the secrets of the stack's fake Vault into a real Vault. */
async function moveToRealVault(stack: Stack) {
  const vault = await startRealVault(stack);
  for (const [path, fields] of stack.services.vault.secrets) {
    Deno.writeTextFileSync(`${stack.folder}/fields.json`, JSON.stringify(fields));
    await vault.sh(`vault kv put ${path} @fields.json`);
  }
  await stack.services.vault.close();
  return vault;
}

stackTest("S57: runs succeed, with each task executed once, while", async (stack, t) => {
  const { folder, sql, logs } = stack;
  stack.services.vault.secrets.set("secret/services/late", { word: "second" });
  const vault = findProgram("vault") ? await moveToRealVault(stack) : undefined;
  const services = { ...stack.services, ...vault && { vault } };
  const overrides = mergeDeeply(SHORT_TIMEOUTS, vault?.overrides ?? {});
  await stack.register("app", filesIn(folder));
  await sql`update services set refresh = '1h'`;
  const { fleet, url } = await stack.startKeeper("stays", overrides);
  let victim = await startKeeperProcess(stack, "victim", overrides);
  for (const [index, sid] of SIDS.entries()) {
    await enrol(stack, fleet, sid);
    startAgent(
      stack,
      soulDocument(stack, sid, index % 2 ? [fleet.ports] : [victim.ports, fleet.ports], {
        failback: { interval: "300ms" },
      }),
    );
  }
  const drivenBy = async (kid: string) =>
    (await sql`select from runs where status = 'applying' and driver like ${`${kid} %`}`).count;
  const applying = () => drivenBy("%");

  /**
   * Starts runs, injects the fault once the first hosts are running tasks, and checks the results.
   */
  const underLoad = async (round: string, count: number, fault: () => Promise<unknown>) => {
    await until("the last fault is over", async () => {
      const isReady = await fetch(`${victim.url}/readyz`).then((reply) =>
        reply.text().then(() => reply.ok)
      );
      return isReady &&
        await fleet.redis.exists("keeper:instance:stays", "keeper:instance:victim").catch(() =>
            0
          ) === 2;
    });
    await untilOnline(fleet, ...SIDS);
    await until(
      "both Keepers have agents",
      async () => await fleet.redis.get("soul:a.example.org:lock") === "victim",
    );
    const runs: { name: string; sids: string[]; run: string | undefined }[] = [];
    while (runs.length < count || await drivenBy("victim") === 0 || await drivenBy("stays") === 0) {
      const [name, sids] = [`${round}-${runs.length}`, SIDS.slice(runs.length % 3).slice(0, 2)];
      const run = await postRun(stack, runs.length % 2 ? url : victim.url, "incarnations", {
        name,
        service: "app",
        input: { round },
        hosts: sids.map((sid) => ({ sid })),
      });
      runs.push({ name, sids, run });
      if (runs.length >= count) {
        await until("a Keeper executes each run", async () => await applying() === runs.length);
      }
    }
    await until(
      "a host works",
      () => runs.some(({ name, sids }) => existsSync(`${folder}/${name}.${sids[0]}.began`)),
    );
    Deno.writeTextFileSync(`${folder}/${round}.go`, "");
    if (count > 10) {
      await until(
        "some runs are half done",
        () => runs.some(({ name, sids }) => existsSync(`${folder}/${name}.${sids[0]}`)),
      );
    }
    logs.length = 0;
    await fault();
    for (const { name, sids, run } of runs) {
      await succeeds(stack, run);
      deepStrictEqual(await incarnationState(stack, name), ["ready", { done: true }]);
      for (const path of sids.map((sid) => `${folder}/${name}.${sid}`)) {
        strictEqual(
          Deno.readTextFileSync(`${path}.began`) + Deno.readTextFileSync(path),
          "\n1\nsecond\n",
        );
      }
    }
  };
  const logged = (text: string) =>
    until(`the log says "${text}"`, () => logs.some((line) => line.includes(text)));
  // On a busy host, the Keeper whose log is not captured may have taken over all runs.
  const aRunRetries = () =>
    until(
      "a run retries",
      async () =>
        (await sql`select from runs where status = 'applying' and waiting like 'trying again:%'`)
          .count,
    );

  for (let turn = 0; turn < Number(Deno.env.get("ROUNDS") ?? 1); turn++) {
    if (turn > 0) {
      victim = await startKeeperProcess(
        stack,
        "victim",
        mergeDeeply(overrides, {
          listen: { grpc: { event_stream: { addr: `127.0.0.1:${victim.ports.eventStream}` } } },
        }),
      );
    }
    for (const name of ["postgres", "redis", "vault"] as const) {
      for (const [harm, heal] of [["kill", "start"], ["freeze", "thaw"]] as const) {
        await t.step(
          `${name === "vault" && !vault ? "a stand-in (needs vault)" : name} is ${
            harm === "kill" ? "killed and restarted" : "frozen"
          }`,
          () =>
            underLoad(`${name}-${harm}-${turn}`, 6, async () => {
              await services[name][harm]();
              const noticed = name === "vault" ? aRunRetries() : logged(
                name === "redis" || harm === "kill"
                  ? "has lost its connection to PostgreSQL or Redis"
                  : "failed to renew",
              );
              await noticed.finally(() => services[name][heal]());
              await until("PostgreSQL answers", () => sql`select 1`.catch(() => false));
            }),
        );
      }
    }
    await t.step(
      "a Keeper is frozen until its leases expire, and then resumes",
      () =>
        underLoad(`frozen-${turn}`, 6, async () => {
          victim.child.kill("SIGSTOP");
          await logged("run taken over").finally(() => victim.child.kill("SIGCONT"));
        }),
    );
    await t.step(
      "S2 S3: one of two Keepers is killed in the middle of 50 runs",
      () =>
        underLoad(`killed-${turn}`, 50, async () => {
          ok((await victim.end("SIGKILL")).signal, "the Keeper had already exited");
          await logged("run taken over");
        }),
    );
  }
});
