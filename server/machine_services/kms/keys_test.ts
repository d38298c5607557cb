// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { openState } from "../../../lib/cosi/state/core.ts";
import { backUp } from "../../../lib/cosi/store/backup/back_up.ts";
import { restore } from "../../../lib/cosi/store/backup/restore.ts";
import { rotateKey } from "../../../lib/cosi/store/rotate_key.ts";
import { openSqliteStore } from "../../../lib/cosi/store/sqlite/store.ts";
import { ensureRootKey, findClusterKey } from "./keys.ts";
import { KEY_ID } from "./testing.ts";

const [OLD, NEW] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];

Deno.test("a rotation of the state key and a restored backup keep the disk keys", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(home, { recursive: true }));
  const files = { kind: "sqlite", path: `${home}/state.sqlite`, machineStore: undefined } as const;
  const keyAfterStart = async (current: Uint8Array) => {
    const store = await openSqliteStore({ path: files.path, keys: { current } });
    const state = await openState({ store });
    try {
      await ensureRootKey(state);
      return findClusterKey(state, KEY_ID);
    } finally {
      await state.close();
    }
  };
  const key = await keyAfterStart(OLD);
  ok(key);
  const backup = { files, keys: { current: OLD }, directory: `${home}/backup` };
  await backUp({ ...backup, version: "1.2.3" });
  await rotateKey(files, { current: NEW, previous: [OLD] });
  deepStrictEqual(await keyAfterStart(NEW), key);
  await restore(backup);
  deepStrictEqual(await keyAfterStart(OLD), key);
});
