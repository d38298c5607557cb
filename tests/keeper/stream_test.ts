// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert";
import { existsSync } from "node:fs";
import { createAuthority } from "../../lab/services/authority.ts";
import {
  deleteHost,
  issueToken,
  registerHost,
  revokeHost,
} from "../../soulstack/keeper/hosts/registry.ts";
import { createIncarnation } from "../../soulstack/keeper/incarnations/create.ts";
import { cancelRun } from "../../soulstack/keeper/incarnations/operate.ts";
import { rotate } from "../../soulstack/keeper/stream/seeds.ts";
import { parseSoulConfig } from "../../soulstack/soul/daemon/config.ts";
import { dialKeeper } from "../../soulstack/soul/daemon/dial.ts";
import { onboard } from "../../soulstack/soul/daemon/onboard.ts";
import { findSeed, type Seed } from "../../soulstack/soul/daemon/seed.ts";
import { makeSigningRequest } from "../../soulstack/soul/daemon/signing_request.ts";
import { runProgram } from "../support/run_program.ts";
import {
  addHost,
  ADMIN,
  dumpRows,
  ended,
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
import { stackTest } from "./harness.ts";
import { startProcess } from "./processes.ts";
import { BATUTA } from "../support/program.ts";

const QUIET = {
  timings: { lease: "1500ms", look: "100ms", offline: "2s" },
  reaper: { enabled: false },
};

stackTest("agents and their streams", async (stack, t) => {
  const { folder, sql, services: { vault } } = stack;
  const { fleet } = await stack.startKeeper("one", QUIET);
  await stack.register(
    "app",
    serviceFiles({
      go: {
        create: true,
        tasks: [shell("gate", folder, GATE)],
        state_changes: [{ set: "done", value: true }],
      },
    }),
  );
  const document = (sid: string) => soulDocument(stack, sid, [fleet.ports]);
  const init = (sid: string, token: string) =>
    onboard(parseSoulConfig(document(sid)), sid, token, true);
  const register = async (sid: string) =>
    (await registerHost(fleet, ADMIN, { sid, transport: "agent" })).bootstrap_token ?? "";
  const seeds = async (sid: string) =>
    (await sql`select status from soul_seeds where sid = ${sid} order by created_at`).map((row) =>
      row.status
    ).join(" ");
  const offline = (sid: string) =>
    until(`${sid} is offline`, async () => (await fleet.presence.online([sid])).size === 0);
  const create = (name: string, sid: string) =>
    createIncarnation(fleet, ADMIN, { name, service: "app", hosts: [{ sid }] });
  const began = (name: string, sid: string) =>
    until("the task runs", () => existsSync(`${folder}/${name}.${sid}.began`));
  const seedOf = (sid: string) => findSeed(`${folder}/seeds/${sid}`) as Seed;
  const dial = (port: number, tls: Pick<Seed, "ca">) =>
    dialKeeper(parseSoulConfig(document("any.test")), "127.0.0.1", port, tls);
  const greet = async (sidEcho: string, tls: Pick<Seed, "ca"> & Partial<Seed>) => {
    const client = dial(fleet.ports.eventStream, tls);
    const replies = client.eventStream(
      ReadableStream.from([{ payload: { case: "hello" as const, value: { sidEcho } } }]),
    );
    return (await Array.fromAsync(replies).finally(client.close))[0]?.payload.case;
  };

  await t.step("S58: a host is known by its domain name, in any case", async () => {
    for (const name of ["web", "10.0.0.1", "-a.test", "a b.test", "a..test"]) {
      await rejects(register(name), /Cannot register/);
    }
    await register("B.Test.");
    await rejects(register("b.test"), /is already registered/);
  });
  await t.step(
    "S62 S63 S65: a token works once, only for its host and until it expires, and survives a Vault outage",
    async () => {
      const old = await register("a.test");
      await rejects(init("b.test", old), /not valid/);
      await rejects(issueToken(fleet, ADMIN, "a.test", false), /unused token/);
      await sql`update bootstrap_tokens set expires_at = now()`;
      await rejects(init("a.test", old), /not valid/);
      const { bootstrap_token: token } = await issueToken(fleet, ADMIN, "a.test", false);
      const client = dial(fleet.ports.bootstrap, { ca: vault.authority.certificate });
      const { csrPem } = await makeSigningRequest("b.test");
      match(
        new TextDecoder().decode(csrPem),
        /^-+BEGIN CERTIFICATE REQUEST-+[^-]+-+END CERTIFICATE REQUEST-+$/,
      );
      await rejects(
        client.bootstrap({ sid: "a.test", bootstrapToken: token, csrPem }).finally(client.close),
        /only DNS name/,
      );
      await vault.kill();
      await rejects(init("a.test", token), /try again/);
      await vault.start();
      const tries = await Promise.allSettled([1, 2, 3].map(() => init("a.test", `${token}\r\n`)));
      strictEqual(tries.filter(({ status }) => status === "fulfilled").length, 1);
      strictEqual(
        Number(Deno.statSync(`${folder}/seeds/a.test/current/key.pem`).mode) & 0o777,
        0o400,
      );
      doesNotMatch(await dumpRows(stack) + stack.logs.join(), new RegExp(`BEGIN|${token}`));
    },
  );
  await t.step(
    "S19 S20 S60 S61: both sides require the same root CA, and a certificate is valid for one host",
    async () => {
      const [seed, foreign] = [seedOf("a.test"), await createAuthority()];
      const { key, csrPem } = await makeSigningRequest("a.test");
      const signedBy = async (authority: typeof foreign) => ({
        ...seed,
        key,
        cert:
          (await authority.sign(new TextDecoder().decode(csrPem), "a.test", 3_600_000)).certificate,
      });
      strictEqual(
        await greet("a.test", { ...seed, ca: vault.authority.certificate }),
        "helloReply",
      );
      for (
        const tls of [
          { ...seed, ca: foreign.certificate },
          { ca: seed.ca },
          await signedBy(foreign),
        ]
      ) await rejects(greet("a.test", tls), { code: "unavailable" });
      await rejects(greet("a.test", await signedBy(vault.authority)), /is unknown/);
      await rejects(greet("b.test", seed), /a renamed host as a new host/);
    },
  );
  await t.step(
    "S7 S13 S18 S23 S24: connects, keepalives and disconnects write only to Redis, which may be flushed",
    async () => {
      await (await addHost(stack, fleet, "idle.test"))();
      await offline("idle.test");
      const before = await dumpRows(stack);
      const stop = startAgent(stack, document("idle.test"));
      await untilOnline(fleet, "idle.test");
      const laterMs = Date.now() + 1000;
      await rejects(greet("idle.test", seedOf("idle.test")), { code: "alreadyExists" });
      await fleet.redis.flushall();
      await until(
        "a keepalive is recorded",
        async () =>
          Number((await fleet.presence.lastSeen(["idle.test"])).get("idle.test")?.atMs) > laterMs,
      );
      await untilOnline(fleet, "idle.test");
      deepStrictEqual((await fleet.redis.keys("*")).sort(), [
        "keeper:instance:one",
        "soul:idle.test:lock",
        "soul:idle.test:seen",
      ]);
      await stop();
      await offline("idle.test");
      strictEqual(await dumpRows(stack), before);
    },
  );
  await t.step(
    "S13 S64: a certificate is renewed in the middle of a task, also after a reply was lost",
    async () => {
      const [sid, old, [row]] = [
        "a.test",
        seedOf("a.test"),
        await sql`select fingerprint from soul_seeds where sid = 'a.test'`,
      ];
      await rotate(
        fleet,
        { sid, fingerprint: row?.fingerprint },
        (await makeSigningRequest(sid)).csrPem,
      );
      let aheadMs = 0;
      startAgent(stack, document(sid), { nowMs: () => Date.now() + aheadMs });
      await untilOnline(fleet, sid);
      const run = await create("turn", sid);
      await began("turn", sid);
      aheadMs = 15.1 * 86_400_000;
      await until(
        "the agent uses the new certificate",
        async () => await seeds(sid) === "superseded orphaned active",
      );
      Deno.writeTextFileSync(`${folder}/turn.go`, "");
      await succeeds(stack, run);
      strictEqual(Deno.readTextFileSync(`${folder}/turn.a.test.began`), "\n");
      match(await fleet.metrics.metrics(), /^keeper_grpc_streams_active 1$/m);
      await rejects(greet(sid, old), /superseded/);
    },
  );
  await t.step(
    "S59: a revoked host loses its stream, and keeps its record when it is onboarded again",
    async () => {
      await revokeHost(fleet, ADMIN, "a.test", "stolen");
      await offline("a.test");
      await rejects(greet("a.test", seedOf("a.test")), /revoked/);
      await rejects(create("none", "a.test"), /revoked/);
      await rejects(deleteHost(fleet, ADMIN, "a.test"), /member of incarnation "turn"/);
      await init("a.test", (await issueToken(fleet, ADMIN, "a.test", false)).bootstrap_token);
      await untilOnline(fleet, "a.test");
      match(await seeds("a.test"), /revoked .*active/);
    },
  );
  await t.step(
    "a run ends with the reason when an agent is offline or has never connected",
    async () => {
      const runs = [await create("away", "idle.test"), await create("never", "b.test")];
      match((await ended(stack, runs[0])).error, /offline for 2 s, so the task was not sent/);
      match(
        (await ended(stack, runs[1])).error,
        /No host was changed.*"b.test" has never connected/,
      );
    },
  );
  await t.step(
    "S5 S14 S15 S52: the agent listens on no port, and a task is not resent after the agent is killed",
    async () => {
      const [sid, file] = ["real.test", `${folder}/soul.yml`];
      const soul = (verb: string, env = {}) =>
        startProcess(stack, [...BATUTA, "soul", verb, "--config", file], env);
      Deno.writeTextFileSync(file, document(sid));
      await soul("run").says(/not onboarded.*run "soul init"/);
      ok((await soul("init", { SOUL_BOOTSTRAP_TOKEN: await register(sid) }).child.status).success);
      const first = soul("run");
      await untilOnline(fleet, sid);
      const run = await create("killed", sid);
      await began("killed", sid);
      const sockets = (await runProgram("ss", ["-Hantup"])).split("\n").filter((line) =>
        line.includes(`pid=${first.child.pid},`)
      );
      match(sockets.join("\n"), new RegExp(`^tcp +ESTAB .*:${fleet.ports.eventStream} +users.*$`));
      await first.end("SIGKILL");
      Deno.writeTextFileSync(`${folder}/killed.go`, "");
      const second = soul("run");
      strictEqual((await ended(stack, run)).hosts, "orphaned");
      deepStrictEqual(await incarnationState(stack, "killed"), ["error_locked", {}]);
      strictEqual(Deno.readTextFileSync(`${folder}/killed.${sid}.began`), "\n");
      strictEqual((await second.end("SIGTERM")).code, 0);
    },
  );
  await t.step(
    "a cancelled run ends although its host is busy with another run, and its task never runs",
    async () => {
      const first = await create("first", "a.test");
      await began("first", "a.test");
      const second = await create("second", "a.test") ?? "";
      await until(
        "the agent has received the request",
        () => stack.logs.some((line) => line.includes(second) && line.includes("applying")),
      );
      await cancelRun(fleet, ADMIN, second);
      match((await ended(stack, second)).error, /has not confirmed the cancel/);
      for (const name of ["first", "second", "third"]) {
        Deno.writeTextFileSync(`${folder}/${name}.go`, "");
      }
      for (const run of [first, await create("third", "a.test")]) await succeeds(stack, run);
      ok(!existsSync(`${folder}/second.a.test.began`));
    },
  );
  await t.step(
    "an agent fails over when its Keeper stops, and fails back when that Keeper returns",
    async () => {
      const preferred = await stack.startKeeper("two", QUIET);
      const { ports } = preferred.fleet;
      const heldBy = (kid: string) =>
        until(
          `the agent is connected to ${kid}`,
          async () => await fleet.redis.get("soul:move.test:lock") === kid,
        );
      await enrol(stack, fleet, "move.test");
      startAgent(
        stack,
        soulDocument(stack, "move.test", [ports, fleet.ports], { failback: { interval: "200ms" } }),
      );
      await heldBy("two");
      await preferred.close();
      await heldBy("one");
      await stack.startKeeper("two", {
        ...QUIET,
        listen: { grpc: { event_stream: { addr: `127.0.0.1:${ports.eventStream}` } } },
      });
      await heldBy("two");
    },
  );
});
