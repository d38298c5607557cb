// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { connect } from "../../soulstack/keeper/backends.ts";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { Seal } from "../../soulstack/keeper/ledger/seal.ts";
import { rotateSealKey } from "../../soulstack/keeper/seal_key.ts";
import type { Vault } from "../../soulstack/keeper/vault/vault.ts";
import { addHost, serviceFiles, shell, succeeds, until } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { byRest } from "./operator.ts";

const PATH = "secret/keeper/seal-key";

stackTest("the sealing key is rotated, also after an interruption at each write", async (stack) => {
  const { folder, services: { vault: { secrets } } } = stack;
  const write = (content: string) => [{
    name: "Write",
    module: "core.file.present",
    params: { path: `${folder}/word`, content },
  }];
  await stack.register(
    "app",
    serviceFiles({
      create: {
        create: true,
        input: { word: { type: "string", secret: true } },
        state_changes: [{ set: "word", value: "${ input.word }" }],
        tasks: [...write("nothing yet"), shell("Greet", folder, "echo hello")],
      },
      show: { tasks: write("${ incarnation.state.word }") },
    }),
  );
  const first = await stack.startKeeper("a");
  await addHost(stack, first.fleet, "a.example.org", ["web"]);
  const fields = { name: "app", service: "app", covens: ["web"], input: { word: "sesame" } };
  const { apply_id } = await byRest(first.url, stack.token)("incarnation.create", fields);
  await succeeds(stack, apply_id);
  const document = stack.document("b", { timings: { lease: "4s" } });
  await using connected = await connect(parseKeeperConfig(document), stack.log);
  await assert.rejects(rotateSealKey(connected, connected.vault), /stop these Keepers first: a/);
  // Redis loses the lease, and the Keeper renews it only after the rotation has begun.
  await connected.redis.del("keeper:instance:a");
  const early = assert.rejects(rotateSealKey(connected, connected.vault), /stop these Keepers/);
  await until(
    "the rotation watches the leases",
    async () => (await connected.redis.keys("keeper:watch:*")).length === 2,
  );
  await first.fleet.presence.stay();
  await early;
  await first.close();
  const { key: oldKey } = secrets.get(PATH) as { key: string };

  for (const failing of [1, 2]) {
    let writes = 0;
    const interrupted = {
      read: (path: string) => connected.vault.read(path),
      async write(...args: Parameters<Vault["write"]>) {
        if (++writes === 1) await connected.vault.write(...args);
        if (writes === failing) throw new Error("interrupted");
      },
    } as Vault;
    await assert.rejects(rotateSealKey(connected, interrupted), /interrupted/);
    await (await stack.startKeeper("a")).close();
  }
  assert.equal(await rotateSealKey(connected, connected.vault), 6);

  const { key, ...others } = secrets.get(PATH) as { key: string };
  assert.deepEqual(others, {});
  const [row] = await stack.sql`select sealed_state from incarnations`;
  assert.throws(() => new Seal(oldKey).open("app state", row?.sealed_state), { code: "dataLoss" });
  assert.match(String(new Seal(key).open("app state", row?.sealed_state)), /sesame/);
  const second = await stack.startKeeper("a");
  await stack.sql`delete from incarnation_members`;
  await stack.sql`delete from souls`;
  await addHost(stack, second.fleet, "b.example.org", ["web"]);
  await stack
    .sql`insert into incarnation_members (incarnation, sid) values ('app', 'b.example.org')`;
  const ask = byRest(second.url, stack.token);
  const { items } = await ask("run.tasks", { name: "app", apply_id, with_output: true });
  assert.equal(items[1].output.stdout, "hello\n");
  await succeeds(stack, (await ask("incarnation.run", { name: "app", scenario: "show" })).apply_id);
  assert.equal(Deno.readTextFileSync(`${folder}/word`), "sesame");
});
