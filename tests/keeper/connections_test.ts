// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { freeTcpPort } from "../support/ports.ts";
import { startChild } from "../../lib/base/child.ts";
import { formatError } from "../../lib/base/errors.ts";
import { findProgram, runProgram, startDaemon } from "../../lab/services/daemon.ts";
import { closeRedis, openRedis } from "../../soulstack/keeper/cluster/redis.ts";
import { createSignals } from "../../soulstack/keeper/cluster/signals.ts";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { Git } from "../../soulstack/keeper/sources/git.ts";
import { openDatabase } from "../../soulstack/keeper/store/database.ts";
import { openVault } from "../../soulstack/keeper/vault/vault.ts";
import { addHost, serviceFiles, shell, succeeds, until } from "./agents.ts";
import { type Stack, stackTest } from "./harness.ts";
import { byRest, request } from "./operator.ts";

const NOBODY = 65534;

/** A TCP address whose new connections lead to the socket that `target` returns. */
async function startMovingAddress(stack: Stack, target: () => string) {
  const sockets: Socket[] = [];
  const server = createServer((client) => {
    const backend = connect(target());
    for (const each of [client, backend]) sockets.push(each.on("error", () => {}));
    client.pipe(backend).pipe(client);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  stack.defer(async () => {
    for (const each of sockets) each.destroy();
    await once(server.close(), "close");
  });
  return { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
}

async function followRedis(stack: Stack): Promise<void> {
  const first = stack.services.redis;
  const [socket, pidFile] = [`${stack.folder}/second.sock`, `${stack.folder}/second.pid`];
  const script =
    `exec redis-server --port 0 --save "" --unixsocket ${socket} --pidfile ${pidFile} >&2`;
  const second = await startDaemon("sh", ["-c", script], { pidFile, ready: /ready to accept/i });
  stack.defer(second.close);
  let primary = socket;
  const settings = {
    ...parseKeeperConfig(stack.document("a")).redis,
    addr: await startMovingAddress(stack, () => primary),
    timeout: 2000,
  };
  const open = () => openRedis(settings, { resolve: () => Promise.reject() }, stack.log);
  const [redis, subscriber] = [await open(), await open()];
  await using _ = {
    [Symbol.asyncDispose]: async () => void await Promise.all([redis, subscriber].map(closeRedis)),
  };
  const [signals, heard] = [createSignals(redis, subscriber), new Set<string>()];
  signals.on("event", (text) => heard.add(text));
  const untilUsable = async (text: string) => {
    await until(
      `a write succeeds after ${text}`,
      () => redis.set("key", text).catch(() => undefined),
    );
    await until(`a notification arrives after ${text}`, () => {
      signals.send("event", text);
      return heard.has(text);
    });
  };
  await redis.replicaof("127.0.0.1", freeTcpPort());
  primary = first.socket;
  await untilUsable("the primary became a replica");
  await runProgram("redis-cli", ["-s", socket, "replicaof", "no", "one"]);
  primary = socket;
  first.freeze();
  await untilUsable("the primary fell silent").finally(first.thaw);
}

async function runBehindPgBouncer(stack: Stack): Promise<void> {
  const { postgres, vault } = stack.services;
  const folder = /host=([^&]+)/.exec(postgres.dsn)?.[1];
  Deno.writeTextFileSync(`${folder}/users`, '"keeper" ""\n', { mode: 0o644 });
  Deno.writeTextFileSync(
    `${folder}/pgbouncer.ini`,
    `[databases]\npostgres = host=${folder}\n[pgbouncer]\nunix_socket_dir = ${folder}\nlisten_port = 6432
auth_type = trust\nauth_file = ${folder}/users\npool_mode = transaction\ndefault_pool_size = 8\n`,
    { mode: 0o644 },
  );
  const ready = Promise.withResolvers<void>();
  const bouncer = startChild("pgbouncer", [`${folder}/pgbouncer.ini`], {
    ...Deno.statSync(`${folder}/users`).uid === 0 &&
      { user: { uid: NOBODY, gid: NOBODY, cwd: "/" } },
    onLine: (line) => /process up/.test(line) && ready.resolve(),
  });
  stack.defer(() => bouncer.close());
  assert.equal(await Promise.race([ready.promise, bouncer.ended]), undefined);
  const dsn = postgres.dsn.replace("5432", "6432&keepalives=1&gssencmode=disable&prepare=false");
  vault.secrets.set("secret/keeper/pooled", { dsn });
  const keeper = await stack.startKeeper("pooled", {
    postgres: { dsn_ref: "vault:secret/keeper/pooled" },
  });
  await addHost(stack, keeper.fleet, "web.example.org", ["web"]);
  await stack.register(
    "app",
    serviceFiles({ create: { create: true, tasks: [shell("Run", stack.folder, "true")] } }),
  );
  const fields = { name: "app", service: "app", covens: ["web"] };
  await succeeds(
    stack,
    (await byRest(keeper.url, stack.token)("incarnation.create", fields)).apply_id,
  );
  const sql = await openDatabase(dsn, keeper.backends.config.postgres);
  const [row] = await sql.begin((each) => each`show idle_in_transaction_session_timeout`).finally(
    sql.end,
  );
  assert.equal(row?.idle_in_transaction_session_timeout, "15s");
  await keeper.close();
}

async function fetchWithProtocol0(stack: Stack): Promise<void> {
  const { backends: { programs, config } } = await stack.startKeeper("git");
  const oldProtocol = {
    start: (name: "git", args: readonly string[], env: Record<string, string>) =>
      programs.start(name, ["-c", "protocol.version=0", ...args], env),
  };
  const git = new Git(oldProtocol as typeof programs, config.git);
  const url = await stack.commit("old", { "a.yml": "untagged" });
  const untagged = await git.resolve(url, "main");
  await stack.commit("old", { "a.yml": "tagged" }, "v1");
  await stack.commit("old", { "a.yml": "newest" });
  assert.equal((await git.readFiles(url, await git.resolve(url, "v1"))).get("a.yml"), "tagged");
  assert.equal((await git.readFiles(url, untagged)).get("a.yml"), "untagged");
  await assert.rejects(git.readFiles(url, "1".repeat(40)), /Cannot read repository/);
}

async function limitConnections(stack: Stack): Promise<void> {
  const tls = { cert: `${stack.folder}/keeper.pem`, key: `${stack.folder}/keeper.key` };
  const ca = Deno.readTextFileSync(stack.caFile);
  const { url } = await stack.startKeeper("limited", {
    listen: { openapi: { max_connections: 2, tls } },
  });
  const sockets: Socket[] = [];
  const isServed = () =>
    new Promise<boolean>((resolve) => {
      const socket = connectTls(Number(new URL(url).port), "127.0.0.1", { ca });
      sockets.push(
        socket.on("data", () => resolve(true)).on("close", () => resolve(false)).on(
          "error",
          () => {},
        ),
      );
      socket.write("GET /healthz HTTP/1.1\r\nHost: keeper\r\n\r\n");
    });
  using _ = { [Symbol.dispose]: () => sockets.forEach((each) => each.destroy()) };
  assert.deepEqual([await isServed(), await isServed(), await isServed()], [true, true, false]);
  assert.ok(stack.logs.some((line) => line.includes("listen.openapi has 2 connections")));
  sockets[0]?.destroy();
  await until("a closed connection makes room", isServed);
}

async function explainCaAsServer(stack: Stack): Promise<void> {
  const [cert, key] = [`${stack.folder}/self.pem`, `${stack.folder}/self.key`];
  const options = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=vault";
  await runProgram("openssl", [
    ...options.split(" "),
    "-addext",
    "subjectAltName=IP:127.0.0.1",
    "-out",
    cert,
    "-keyout",
    key,
  ]);
  const { url } = await stack.startKeeper("self-signed", {
    listen: { openapi: { tls: { cert, key } } },
  });
  await assert.rejects(
    openVault(
      parseKeeperConfig(stack.document("a", { vault: { addr: url, ca: cert } })).vault,
      stack.log,
    ),
    (error) => formatError(error).includes("CA:FALSE"),
  );
}

/** PostgreSQL is up again when the Keeper looks for the cause, as after a failover. */
async function loseConnection(stack: Stack): Promise<void> {
  const keeper = await stack.startKeeper("lost");
  const list = () => request(`${keeper.url}/v1/audit`, stack.token);
  const { status, headers } = await stack.sql.begin(async (sql) => {
    await sql`lock table audit_log`;
    const reply = list();
    await until(
      "the request's connection is ended",
      async () =>
        (await stack.sql`select pg_terminate_backend(pid) from pg_stat_activity
        where wait_event_type = 'Lock' and query like '%from audit_log%'`).count > 0,
    );
    return await reply;
  });
  assert.deepEqual([status, headers.get("retry-after")], [503, "1"]);
  assert.equal((await list()).status, 200);
  await keeper.close();
}

stackTest("the connections of a Keeper", async (stack, t) => {
  await t.step("to PostgreSQL can be lost, and the client may retry", () => loseConnection(stack));
  await t.step("follow a Redis address to the new primary", () => followRedis(stack));
  await t.step({
    name: "pass through PgBouncer in transaction mode (needs pgbouncer)",
    ignore: !findProgram("pgbouncer"),
    fn: () => runBehindPgBouncer(stack),
  });
  await t.step(
    "fetch old tags and commits with protocol 0 of Git",
    () => fetchWithProtocol0(stack),
  );
  await t.step("to its API are limited", () => limitConnections(stack));
  await t.step(
    "explain a CA certificate that a server presents as its own",
    () => explainCaAsServer(stack),
  );
});
