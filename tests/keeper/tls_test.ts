// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests the Keeper with real Redis servers and Sentinels behind TLS, and with client certificates. @module */

import assert from "node:assert/strict";
import { freeTcpPort } from "../support/ports.ts";
import { formatError } from "../../lib/base/errors.ts";
import { logIn } from "../../cli/soulctl/credentials.ts";
import { createAuthority } from "../../lab/services/authority.ts";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { startKeeper } from "../../soulstack/keeper/serve.ts";
import { addHost, FAST_TIMINGS, until } from "./agents.ts";
import { type Stack, stackTest } from "./harness.ts";
import { byRest, soulctlIn } from "./operator.ts";
import { startProcess } from "./processes.ts";

/** Writes a new CA, and a certificate from it for both ends of a loopback connection. */
async function writeCertificates({ folder }: Stack, name: string) {
  const authority = await createAuthority();
  const write = (kind: string, pem: string) => {
    Deno.writeTextFileSync(`${folder}/${name}.${kind}`, `${pem}\n`);
    return `${folder}/${name}.${kind}`;
  };
  const { cert, key } = await authority.issueLoopback();
  return {
    ca: write("ca", authority.certificate),
    cert: write("crt", cert),
    key: write("key", key),
  };
}

stackTest("a Keeper follows a Sentinel to the new primary, over TLS", async (stack) => {
  const tls = await writeCertificates(stack, "redis");
  const start = async (lines: string, ...flags: string[]) => {
    const [port, file] = [freeTcpPort(), await Deno.makeTempFile({ dir: stack.folder })];
    Deno.writeTextFileSync(
      file,
      `bind 127.0.0.1\nport 0\ntls-port ${port}\ndir ${stack.folder}\ntls-replication yes
      tls-cert-file ${tls.cert}\ntls-key-file ${tls.key}\ntls-ca-cert-file ${tls.ca}\n${lines}\n`,
    );
    const command = ["sh", "-c", 'exec redis-server "$@" >&2', "sh", file, ...flags];
    return { ...startProcess(stack, command), port };
  };
  const server = 'requirepass sesame\nmasterauth sesame\nsave ""\nrepl-diskless-sync-delay 0';
  const primary = await start(server);
  await primary.says(/Ready to accept/);
  const replica = await start(`${server}\nreplicaof 127.0.0.1 ${primary.port}`);
  await replica.says(/Finished with success/);
  const sentinel = await start(
    `requirepass watch\nsentinel monitor main 127.0.0.1 ${primary.port} 1
    sentinel auth-pass main sesame\nsentinel down-after-milliseconds main 3000
    sentinel failover-timeout main 10000`,
    "--sentinel",
  );
  await sentinel.says(/\+slave slave/);
  stack.services.vault.secrets.set("secret/keeper/redis", { password: "sesame", other: "watch" });
  const password_ref = "vault:secret/keeper/redis";
  const redis = {
    password_ref,
    tls: { enabled: true, ...tls },
    sentinel: {
      master_name: "main",
      addrs: [`127.0.0.1:${freeTcpPort()}`, `127.0.0.1:${sentinel.port}`],
      password_ref: `${password_ref}#other`,
    },
  };
  const open = (redis: object) =>
    startKeeper(
      parseKeeperConfig(
        JSON.stringify({ ...JSON.parse(stack.document("a", FAST_TIMINGS)), redis }),
      ),
      { log: stack.log },
    );
  const faultOf = (redis: object) =>
    Promise.try(open, redis).then((each) => each.close(), formatError);
  const direct = { addr: `127.0.0.1:${primary.port}`, password_ref, tls: redis.tls };
  assert.equal(await faultOf(direct), undefined);
  const untrusted = { ...redis.tls, ca: stack.caFile };
  assert.match(
    String(await faultOf({ ...direct, tls: untrusted })),
    /^Cannot use Redis at.*certificate/i,
  );
  assert.match(
    String(await faultOf({ ...redis, tls: untrusted })),
    /^Cannot use Redis "main" of the Sentinels/,
  );
  assert.match(String(await faultOf({ ...direct, tls })), /redis.tls.enabled/);
  assert.match(String(await faultOf({ ...redis, ...direct })), /redis.addr.*left out/);

  // The client ends each attempt on the dead Sentinel with a timer of 2 s that no option shortens.
  // This timer starts after the Keeper has closed, so it fires after all of those.
  // deno-lint-ignore batuta/no-sleep -- the client exposes no state to wait on
  stack.defer(() => new Promise<void>((resolve) => setTimeout(resolve, 2_100)));
  const keeper = await open(redis);
  stack.defer(keeper.close);
  await addHost(stack, keeper.fleet, "a.test");
  await primary.end("SIGKILL");
  await sentinel.says(/\+switch-master/);
  await until(
    "the Keeper writes again",
    () => keeper.fleet.presence.stay().then(() => true, () => false),
  );
  assert.match(await keeper.backends.redis.info("server"), new RegExp(`tcp_port:${replica.port}`));
  const heard = Promise.withResolvers<boolean>();
  keeper.fleet.signals.on("test", () => heard.resolve(true));
  await until("notifications arrive", () => {
    keeper.fleet.signals.send("test", "");
    return Promise.race([heard.promise, false]);
  });
  await until(
    "the agent is online",
    async () => (await keeper.fleet.presence.online(["a.test"])).size,
  );
  const command = { sid: "a.test", module: "core.cmd.shell", input: { cmd: "echo hi" } };
  assert.equal((await byRest(keeper.url, stack.token)("soul.errand.run", command)).stdout, "hi\n");
});

stackTest(
  "with client_ca, an operator needs a certificate from that CA and a token",
  async (stack) => {
    const [own, foreign] = [
      await writeCertificates(stack, "own"),
      await writeCertificates(stack, "foreign"),
    ];
    const tls = { cert: own.cert, key: own.key, client_ca: own.ca };
    const { url } = await stack.startKeeper("a", { listen: { openapi: { tls } } });
    const [config, jwtFile] = [`${stack.folder}/login.yaml`, `${stack.folder}/jwt`];
    const logInWith = (pair: object, token = stack.token) => {
      Deno.writeTextFileSync(jwtFile, token);
      return logIn({ config, jwtFile, keeperUrl: url, ...pair, ca: own.ca });
    };
    await assert.rejects(logInWith({}), { code: "unavailable" });
    await assert.rejects(logInWith(foreign), { code: "unavailable" });
    assert.match(
      String(await logInWith(foreign).catch(formatError)),
      /from the CA in .*client_ca$/,
    );
    const untrusted = logIn({ config, jwtFile, keeperUrl: url, ...own, ca: foreign.ca });
    assert.match(String(await untrusted.catch(formatError)), /invalid peer certificate/);
    await assert.rejects(logInWith({ ...own, key: foreign.key }), /not the key/);
    await assert.rejects(logInWith(own, "a.b.c"), { code: "unauthenticated" });
    await logInWith(own);
    assert.match(await soulctlIn(config, ["operator", "list"]), /admin/);

    const trusted = `${stack.folder}/trusted.ca`;
    Deno.copyFileSync(own.ca, trusted);
    Deno.copyFileSync(foreign.ca, own.ca);
    const renewed = { config, jwtFile, keeperUrl: url, ...foreign, ca: trusted };
    await until("the renewed CA is used", () => logIn(renewed).then(() => true, () => false));
  },
);
