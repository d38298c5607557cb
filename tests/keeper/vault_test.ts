// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { findProgram } from "../../lab/services/daemon.ts";
import type { ValueMap } from "../../lib/lang/template/values.ts";
import { mergeDeeply } from "../../soulstack/destiny/value.ts";
import { initKeeper } from "../../soulstack/keeper/access/first_operator.ts";
import { openTokens } from "../../soulstack/keeper/access/tokens.ts";
import { checkKeeper } from "../../soulstack/keeper/check.ts";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { openVault } from "../../soulstack/keeper/vault/vault.ts";
import { addHost, dumpRows, ended, serviceFiles, succeeds, until } from "./agents.ts";
import { type Stack, stackTest } from "./harness.ts";
import { byRest, type Reply } from "./operator.ts";
import { startRealVault } from "./real_vault.ts";

async function open(stack: Stack, vault: object) {
  const opened = await openVault(
    parseKeeperConfig(stack.document("a", { vault })).vault,
    stack.log,
  );
  stack.defer(() => opened.close());
  return opened;
}

async function checkContract(stack: Stack, config: object, mount = "secret"): Promise<void> {
  const [vault, path, fields] = [await open(stack, config), `${mount}/some/where`, {
    word: "é\n",
    data: { n: 1 },
  }];
  assert.equal(await vault.read(path), undefined);
  await vault.write(path, fields);
  assert.deepEqual(await vault.read(path), fields);
  await vault.remove(path);
  assert.equal(await vault.read(path), undefined);
  await assert.rejects(vault.read("none/where"), { code: "permissionDenied" });
  await assert.rejects(vault.read("pki/cert/ca"), /not in a key-value mount/);
  await assert.rejects(vault.sign("no request", "a.example.org", 1000), {
    code: "invalidArgument",
  });
  await assert.rejects(vault.call("POST", "pki/sign/other", {}), /unknown role: other/);
  await assert.rejects(open(stack, { ...config, token: "wrong" }), /Cannot use Vault/);
}

stackTest("Vault", async (stack, t) => {
  await t.step("the lab's fake Vault passes the contract test", () => checkContract(stack, {}));
  await t.step({
    name: "a real one (needs vault)",
    ignore: !findProgram("vault"),
    async fn(t) {
      const [{ root, sh, overrides }, { folder }] = [await startRealVault(stack), stack];
      await t.step("passes the contract test with KV version 1 and 2 mounts", async () => {
        await sh("vault secrets enable -path=team/old -version=1 kv");
        for (const mount of ["secret", "team/old"]) await checkContract(stack, root, mount);
      });

      await t.step(
        "S1 S20: after the set-up, it signs for an agent and gives a run its secret",
        async () => {
          const config = parseKeeperConfig(stack.document("a", overrides));
          let token = "";
          await initKeeper(config, stack.log, {
            aid: "admin",
            reissue: true,
            keep: (jwt) => token = jwt,
          });
          for await (const { fault } of checkKeeper(config)) assert.equal(fault, undefined);
          const { fleet, url } = await stack.startKeeper("a", overrides);
          await addHost(stack, fleet, "web.example.org", ["web"]);
          await sh("vault kv put secret/services/app word=sesame");
          const params = {
            path: `${folder}/word`,
            content: "${ vault('secret/services/app#word') }",
          };
          await stack.register(
            "app",
            serviceFiles({
              create: {
                create: true,
                tasks: [{ name: "Write", module: "core.file.present", params }],
              },
            }),
          );
          const ask = byRest(url, token);
          await succeeds(
            stack,
            (await ask("incarnation.create", { name: "app", service: "app", covens: ["web"] }))
              .apply_id,
          );
          assert.equal(Deno.readTextFileSync(params.path), "sesame");
          await ask("provider.create", {
            name: "one",
            type: "aws",
            region: "north",
            credentials: { id: "1" },
          });
          await ask("provider.delete", { name: "one" });
        },
      );

      await t.step("resolves vault: references in the input, within their scope", async () => {
        const { fleet, url } = await stack.startKeeper("b", overrides);
        const tokens = await openTokens(fleet.config, fleet.vault);
        const [ask, name, path] = [
          byRest(url, (await tokens.issue("admin")).jwt),
          "db",
          `${folder}/db`,
        ];
        const word = { type: "string", secret: true, vault_scope: "secret/services/db/*" };
        const converge = {
          create: true,
          input: { db: { type: "object", properties: { host: { type: "string" }, word } } },
          state_changes: [{ set: "db", value: "${ input.db }" }],
          tasks: [{
            module: "core.file.present",
            params: { path, content: "${ input.db.host } ${ input.db.word }" },
          }],
        };
        const store = (text: string) => sh(`vault kv put secret/services/db/db/login word=${text}`);
        const run = (db: object, dry_run = false) =>
          ask("incarnation.run", { name, scenario: "converge", input: { db }, dry_run });
        const contentAfter = async (started: Promise<Reply>) => {
          await succeeds(stack, (await started).apply_id);
          return Deno.readTextFileSync(path).trim();
        };
        await stack.register(name, serviceFiles({ converge }, { name }));
        await store("MARKED-1");
        const input = { db: { host: "one", word: "vault:secret/services/db/db/login#word" } };
        const created = ask("incarnation.create", { name, service: name, covens: ["web"], input });
        assert.equal(await contentAfter(created), "one MARKED-1");
        const { apply_id } = await run({ host: "two" }, true);
        await succeeds(stack, apply_id);
        await store("MARKED-2");
        assert.equal(await contentAfter(ask("run.apply", { name, apply_id })), "two MARKED-1");
        assert.equal((await ask("incarnation.check-drift", { name })).summary.drifted, 1);
        assert.equal(await contentAfter(run({})), "two MARKED-2");
        await assert.rejects(run({ word: "vault:secret/services/app#word" }), /cannot refer to/);
        await assert.rejects(run({ word: "vault:secret/services/db/db/no#word" }), /no secret/);
        assert.doesNotMatch(await dumpRows(stack), /MARKED/);
      });

      await t.step("a run reads and writes only what the policy allows, and says so", async () => {
        const { fleet, url } = await stack.startKeeper("c", overrides);
        const tokens = await openTokens(fleet.config, fleet.vault);
        const [ask, name] = [byRest(url, (await tokens.issue("admin")).jwt), "team"];
        const params = { path: `${folder}/team`, content: "${ vault('secret/team/db#word') }" };
        const generate = (path: string) => ({
          tasks: [{
            on: "keeper",
            module: "core.vault.kv-present",
            params: { targets: [{ path }] },
          }],
        });
        const run = async (scenario: string) =>
          await ended(stack, (await ask("incarnation.run", { name, scenario })).apply_id);
        const allow = (rules: string) =>
          sh(`{ cat keeper.hcl; echo '${rules}'; } | vault policy write keeper -`);
        await sh("vault policy read keeper >keeper.hcl; vault kv put secret/team/db word=MARKED-3");
        await stack.register(
          name,
          serviceFiles({
            converge: { tasks: [{ module: "core.file.present", params }] },
            own: generate("secret/services/team/team"),
            foreign: generate("secret/team/db"),
          }, { name, vault_scope: ["secret/team/*", "secret/services/team/*"] }),
        );
        await ask("incarnation.create", { name, service: name, covens: ["web"] });
        const denied = /secret\/(data\/)?team\/db.*permission denied/s;
        await assert.rejects(run("converge"), denied);
        assert.equal((await ask("incarnation.get", { name })).status, "ready");
        assert.equal((await run("own")).status, "success");
        assert.ok(await sh("vault kv get -field=password secret/services/team/team"));

        await allow('path "secret/data/team/*" { capabilities = ["read"] }');
        assert.equal((await run("converge")).status, "success");
        assert.equal(Deno.readTextFileSync(params.path), "MARKED-3");
        assert.match((await run("foreign")).error, denied);
        await sh("! vault kv get -field=password secret/team/db");

        await allow("");
        await assert.rejects(ask("incarnation.check-drift", { name }), denied);
        assert.doesNotMatch(await dumpRows(stack) + stack.logs.join(), /MARKED/);
      });

      await t.step(
        "check names a missing rule, a foreign CA and a mount of version 1",
        async () => {
          const faultsOf = async (more: object) => {
            const config = parseKeeperConfig(
              stack.document("a", mergeDeeply(overrides as ValueMap, more as ValueMap)),
            );
            return (await Array.fromAsync(checkKeeper(config))).flatMap(({ fault }) => fault ?? [])
              .join("\n");
          };
          assert.match(
            await faultsOf({ vault: { pki_role: "keeper" } }),
            /Add these rules.*\npath "pki\/sign\/keeper"/,
          );
          const tls = { ca: `${folder}/keeper.pem` };
          assert.match(
            await faultsOf({ listen: { grpc: { event_stream: { tls } } } }),
            /does not contain the CA of "pki"/,
          );
          await sh(`vault secrets enable -path=sub pki && cd ${folder} &&
            vault write -field=csr sub/intermediate/generate/internal common_name=sub key_type=ec key_bits=256 >sub.csr &&
            vault write -field=certificate pki/root/sign-intermediate csr=@sub.csr ttl=1h >sub.pem &&
            vault write sub/intermediate/set-signed certificate=@sub.pem`);
          const vault = { pki_mount: "sub" };
          assert.doesNotMatch(await faultsOf({ vault }), /CA of "sub"|has no CA|ca_chain/);
          assert.match(
            await faultsOf({ vault, listen: { grpc: { event_stream: { tls } } } }),
            /does not contain the CA of "sub"/,
          );
          await sh(
            `echo 'path "team/old/data/*" { capabilities = ["read"] }' | vault policy write old -`,
          );
          const token = await sh("vault token create -policy=old -field=token");
          assert.match(
            await faultsOf({
              vault: { token, auth: { method: "token" } },
              postgres: { dsn_ref: "vault:team/old/postgres" },
            }),
            /"secret\/keeper\/seal-key" is in no mount.*"team\/old\/" is a key-value mount of version 1/s,
          );
        },
      );

      await t.step(
        "a revoked token is replaced, but a denied request uses no secret ID",
        async () => {
          const vault = await open(stack, overrides.vault);
          const readAccessor = async () =>
            (await vault.call("GET", "auth/token/lookup-self"))?.data?.accessor;
          const first = await readAccessor();
          await assert.rejects(vault.read("secret/other/app"), { code: "permissionDenied" });
          assert.equal(await readAccessor(), first);
          await sh(`vault token revoke -accessor ${first}`);
          assert.deepEqual(await vault.read("secret/services/app"), { word: "sesame" });
          assert.notEqual(await readAccessor(), first);
        },
      );

      await t.step(
        "tokens are renewed, also without a valid secret ID, and a sealed Vault counts as unavailable",
        async () => {
          await sh(`vault write auth/approle/role/keeper token_ttl=8s secret_id_num_uses=1
            vault write -f -field=secret_id auth/approle/role/keeper/secret-id > secret-id`);
          const byRole = await open(stack, overrides.vault);
          const byToken = await open(stack, {
            ...root,
            token: await sh("vault token create -policy=keeper -ttl=8s -field=token"),
          });
          await Promise.all([byRole, byToken].map(async (each) => {
            const readEnd = async () =>
              String((await each.call("GET", "auth/token/lookup-self"))?.data?.expire_time);
            const first = await readEnd();
            await until("the token's expiry is extended", async () => await readEnd() > first);
          }));
          await sh("vault operator seal");
          await assert.rejects(byRole.read("secret/services/app"), {
            code: "unavailable",
            message: /sealed/,
          });
        },
      );
    },
  });
});
