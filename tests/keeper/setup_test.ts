// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import assert from "node:assert/strict";
import { rootCertificates } from "node:tls";
import { assertShown } from "../support/manual_output.ts";
import { freeTcpPort } from "../support/ports.ts";
import { findProgram, runProgram } from "../../lab/services/daemon.ts";
import { ROOT } from "../../scripts/tree.ts";
import { checkKeeper } from "../../soulstack/keeper/check.ts";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { startKeeper } from "../../soulstack/keeper/serve.ts";
import { formatPolicy, listPolicyRules } from "../../soulstack/keeper/vault/policy.ts";
import { setConfigKeys } from "../../cli/config_edit.ts";
import { until } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { batuta } from "./operator.ts";
import { startProcess } from "./processes.ts";
import { startEmptyVault } from "./real_vault.ts";
import { BATUTA } from "../support/program.ts";

const PAGE = "docs/soul-stack/keeper.md";
const PACKAGED = Deno.readTextFileSync(`${ROOT}/scripts/deb/keeper/keeper.yml`);

Deno.test("the manual's Vault policy equals the policy that the set-up writes", () => {
  const config = parseKeeperConfig(
    setConfigKeys(PACKAGED, { "vault.addr": "https://vault.example.org" }),
  );
  assert.equal(
    Deno.readTextFileSync(`${ROOT}/docs/examples/keeper-policy.hcl`).replace(/^(?:#.*)?\n/gm, ""),
    formatPolicy(listPolicyRules(config)),
  );
});

stackTest("keeper init --setup", async (stack, t) => {
  await t.step({
    name: "leads from an empty Vault to a connected agent (needs vault)",
    ignore: !findProgram("vault"),
    async fn() {
      const [{ folder, services }, { root }] = [stack, await startEmptyVault(stack)];
      await stack.sql`create database fresh`;
      const env = {
        VAULT_ADDR: root.addr,
        VAULT_TOKEN: root.token,
        VAULT_CACERT: `${folder}/admin-ca.pem`,
        KEEPER_POSTGRES_DSN: services.postgres.dsn.replace("/postgres?", "/fresh?"),
        KEEPER_REDIS_PASSWORD: "marked word",
      };
      const listeners = ["grpc.bootstrap", "grpc.event_stream", "openapi", "metrics"];
      Deno.writeTextFileSync(env.VAULT_CACERT, rootCertificates[0] ?? "");
      Deno.mkdirSync(`${folder}/etc`);
      Deno.writeTextFileSync(
        `${folder}/etc/keeper.yml`,
        setConfigKeys(
          PACKAGED.replaceAll("/etc/keeper", `${folder}/etc`),
          Object.fromEntries(
            listeners.map((name) => [`listen.${name}.addr`, `127.0.0.1:${freeTcpPort()}`]),
          ),
        ),
      );
      const init = "keeper init --config etc/keeper.yml --setup --name 127.0.0.1,LOCALHOST";
      const { socket } = services.redis;
      const first = `${init} --archon admin --host-domain example.org --redis ${socket}`;
      await runProgram("redis-cli", ["-s", socket, "config", "set", "requirepass", "marked word"]);
      assert.match(
        await batuta(stack, first, 1, { ...env, KEEPER_REDIS_PASSWORD: "x" }),
        /password is wrong/,
      );
      const printed = await batuta(stack, first, 0, env);
      assertShown(PAGE, "Start the Keeper:", printed);
      assertShown(
        PAGE,
        "login to Vault",
        await batuta(stack, "keeper check --config etc/keeper.yml"),
      );
      assert.ok(!printed.includes(root.token) && !printed.includes("marked"));
      assert.equal((Deno.statSync(`${folder}/etc/key.pem`).mode ?? 0) & 0o007, 0);
      assert.doesNotMatch(await batuta(stack, init, 0, env), /^(?:created|wrote|stored|allowed)/m);
      Deno.removeSync(env.VAULT_CACERT);

      const config = parseKeeperConfig(Deno.readTextFileSync(`${folder}/etc/keeper.yml`));
      for await (const { fault } of checkKeeper(config)) assert.equal(fault, undefined);
      const keeper = await startKeeper(config, { log: stack.log });
      stack.defer(keeper.close);
      const enroll = async (sid: string, code: number) => {
        const { bootstrap_token } = JSON.parse(
          await batuta(stack, `soulctl -o json souls create ${sid}`),
        );
        const command = /soul init .*/.exec(printed)?.[0];
        const variables = { SOUL_BOOTSTRAP_TOKEN: bootstrap_token };
        return await batuta(stack, `${command} --config soul.yml --sid ${sid}`, code, variables);
      };
      Deno.writeTextFileSync(
        `${folder}/soul.yml`,
        `paths: { seed: ${folder}/seed }\nkeeper: { tls: { ca: ${folder}/host-ca.pem } }\n`,
      );
      assert.match(await enroll("web.example.net", 1), /add the host's domain/);
      await enroll("web.example.org", 0);
      const [seed] = await keeper.fleet.sql`select expires_at from soul_seeds`;
      assert.equal(Math.round((seed?.expires_at - Date.now()) / 86_400_000), 30);
      startProcess(stack, [...BATUTA, "soul", "run", "--config", `${folder}/soul.yml`]);
      await until(
        "the agent is online",
        async () => (await keeper.fleet.presence.online(["web.example.org"])).size,
      );
    },
  });
});
