// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { silentLogger } from "../../lib/base/log.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { checkState } from "../../lib/cosi/store/backup/check_state.ts";
import { FORMAT } from "../../lib/cosi/store/format.ts";
import { openKvStore } from "../../lib/cosi/store/kv/store.ts";
import { openSqliteStore } from "../../lib/cosi/store/sqlite/store.ts";
import { createResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { changesSince } from "../config/state_formats.ts";
import { openForUpgrade } from "./state_upgrade.ts";

const keys = { current: new Uint8Array(32).fill(3) };

async function setFormat(kind: string, path: string, format: number): Promise<void> {
  if (kind === "kv") {
    using kv = await Deno.openKv(path);
    const key = ["batuta", "meta", "format"];
    await (format === 1 ? kv.delete(key) : kv.set(key, Uint8Array.of(format)));
    return;
  }
  const database = new DatabaseSync(path);
  database.prepare("UPDATE meta SET value = ? WHERE name = 'format'").run(Uint8Array.of(format));
  database.close();
}

Deno.test("the newest state format has upgrade notes", () => {
  ok(changesSince(FORMAT - 1).length > 0);
  deepStrictEqual(changesSince(FORMAT), []);
});

for (const [kind, openStore] of [["sqlite", openSqliteStore], ["kv", openKvStore]] as const) {
  Deno.test(`an older ${kind} state is backed up once, a newer one is refused`, async () => {
    const folder = await Deno.makeTempDir();
    const path = `${folder}/state`;
    const said: string[] = [];
    const log = { ...silentLogger, info: (text: string) => void said.push(text) };
    const open = () =>
      openForUpgrade(() => openStore({ path, keys }), { file: { kind, path }, keys, log });
    const serve = async (cluster: string): Promise<void> => {
      const state = await openState({ store: await open() });
      await createResource(state, Cluster, cluster, { spec: {} });
      await state.close();
    };
    try {
      await serve("first");
      strictEqual(said.length, 0);

      await setFormat(kind, path, 1);
      await (await open()).close(); // A start that ends before its first commit.
      await serve("second");
      ok(said.splice(0).includes("upgrading the state"));
      await serve("third");
      strictEqual(said.length, 0);
      const backups = [...Deno.readDirSync(folder)].filter((entry) => entry.isDirectory);
      strictEqual(backups.length, 1);
      const copy = `${folder}/${backups[0]?.name}/state.${kind}`;
      deepStrictEqual(await checkState(kind, copy, keys), { resources: 1, stateFormat: 1 });
      deepStrictEqual(await checkState(kind, path, keys), { resources: 3, stateFormat: FORMAT });

      await setFormat(kind, path, FORMAT + 1);
      const before = await Deno.readFile(path);
      await rejects(open(), { code: "failedPrecondition", message: /run the newer release/ });
      deepStrictEqual(await Deno.readFile(path), before);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  });
}
