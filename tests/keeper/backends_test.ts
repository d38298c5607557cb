// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { formatError } from "../../lib/base/errors.ts";
import { checkKeeper } from "../../soulstack/keeper/check.ts";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { openDatabase } from "../../soulstack/keeper/store/database.ts";
import { migrate, MIGRATIONS, readSchemaVersion } from "../../soulstack/keeper/store/migrations.ts";
import { type Stack, stackTest } from "./harness.ts";

const MANIFEST = "name: web\nstate_schema_version: 1\nstate_schema: { type: object }\n";
const TASKS = "[{ name: Nothing, module: core.exec.run, params: { cmd: 'true' } }]";

async function faultsOf(stack: Stack, overrides: object = {}): Promise<string> {
  const checked = await Array.fromAsync(
    checkKeeper(parseKeeperConfig(stack.document("a", overrides))),
  );
  return checked.flatMap(({ fault }) => fault ?? []).join("\n");
}

stackTest("the backends of a Keeper", async (stack, t) => {
  const { postgres, redis, vault } = stack.services;
  for (
    const [name, service] of Object.entries({ PostgreSQL: postgres, Redis: redis, Vault: vault })
  ) {
    await t.step(
      `S11 S12: without ${name} the Keeper does not start, and the error names that backend`,
      async () => {
        await service.kill();
        await assert.rejects(
          stack.startKeeper("a", { postgres: { timeout: "3s" } }),
          (error) => formatError(error).startsWith(`Cannot use ${name}`),
        );
        await service.start();
      },
    );
  }

  await t.step("check finds a wrong token, role, key and reference", async () => {
    assert.equal(await faultsOf(stack), "");
    assert.match(await faultsOf(stack, { vault: { token: "wrong" } }), /Vault.*permission denied/);
    assert.match(await faultsOf(stack, { vault: { pki_role: "other" } }), /unknown role: other/);
    assert.match(
      await faultsOf(stack, { listen: { grpc: { bootstrap: { tls: { cert: stack.caFile } } } } }),
      /is not the key of/,
    );
    assert.match(
      await faultsOf(stack, {
        postgres: { dsn_ref: "vault:secret/none" },
        redis: { addr: `${stack.folder}/none` },
      }),
      /no "dsn" at "secret\/none".*\nCannot use Redis/,
    );
  });

  await t.step(
    "every schema version is migrated to the latest, also by instances that start concurrently",
    async () => {
      for (let version = 0; version < MIGRATIONS.length; version++) {
        await stack.sql`create database ${stack.sql(`v${version}`)}`;
        const sql = await openDatabase(
          postgres.dsn.replace("/postgres?", `/v${version}?`),
          parseKeeperConfig(stack.document("a")).postgres,
        );
        stack.defer(() => sql.end());
        await migrate(sql, MIGRATIONS.slice(0, version));
        if (version > 0) await sql`insert into operators (aid) values ('kept')`;
        await Promise.all([migrate(sql), migrate(sql), migrate(sql)]);
        await assert.rejects(
          migrate(sql, [...MIGRATIONS, "delete from operators; select nonsense"]),
          /to version/,
        );
        assert.equal(await readSchemaVersion(sql), MIGRATIONS.length);
        assert.equal((await sql`select aid from operators`).length, Math.min(version, 1));
        await assert.rejects(migrate(sql, MIGRATIONS.slice(0, -1)), /run a newer Keeper/);
      }
    },
  );

  await t.step("S36: a branch moves, a tag and a pinned commit do not", async () => {
    const [a, b] = [
      (await stack.startKeeper("a")).backends.catalogue,
      (await stack.startKeeper("b")).backends.catalogue,
    ];
    const git = await stack.commit("page", {
      "destiny.yml": "name: page\n",
      "tasks/main.yml": TASKS,
    }, "v1");
    await stack.register("web", {
      "service.yml": `${MANIFEST}destiny: [{ name: page, ref: v1, git: "${git}" }]\n`,
      "scenario/one/main.yml":
        "name: one\ntasks: [{ name: Page, apply: { destiny: page, input: {} } }]",
    });
    const pinned = await a.pinService("web");
    await stack.commit("web", {}, "v1");
    await stack.commit("web", { "scenario/two/main.yml": `name: two\ntasks: ${TASKS}` });
    const scenariosAt = async (
      ref?: string,
    ) => [...(await a.service(await a.pinService("web", ref))).scenarios.keys()];
    assert.deepEqual(await scenariosAt(), ["one", "two"]);
    assert.deepEqual(await scenariosAt("v1"), ["one"]);
    assert.deepEqual([...(await b.service(pinned)).scenarios.keys()], ["one"]);
    assert.equal((await b.destiny(await b.pinDestiny("page", "v1", git))).name, "page");
    await assert.rejects(scenariosAt("mian"), /not a tag, branch or full commit hash.*main/);
    await stack.commit("web", { "scenario/two/main.yml": "name: two\ntaks: []" });
    await assert.rejects(scenariosAt(), /scenario\/two\/main.yml:2:1/);
  });

  await t.step(
    "the password of Redis comes from Vault, and a wrong one is not quoted",
    async () => {
      const { backends } = await stack.startKeeper("c");
      await backends.redis.config("SET", "requirepass", "sesame");
      vault.secrets.set("secret/keeper/redis", { password: "sesame", old: "hunter2" });
      const password_ref = "vault:secret/keeper/redis";
      assert.equal(await faultsOf(stack, { redis: { password_ref } }), "");
      assert.match(await faultsOf(stack), /Redis.*password is missing/);
      assert.match(
        await faultsOf(stack, { redis: { password_ref: `${password_ref}#old` } }),
        /^(?!.*hunter2).*password is wrong/s,
      );
    },
  );
});
