// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { extendStore } from "../../../lib/cosi/state/store.ts";
import { openSqliteStore } from "../../../lib/cosi/store/sqlite/store.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { EtcdBackupEncryption, EtcdBackupKey } from "../../../resources/backup/etcd_backups.ts";
import { ClusterSecret, ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { isDeferrable } from "../../../resources/deferrable.ts";
import { retainAllKeys } from "./retained_keys.ts";

Deno.test("a full disk does not block the copy of a backup key, which is stored before the key is deleted", async () => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const file = await openSqliteStore({ path: `${folder}/state` });
  const stored: string[] = [];
  let isFull = false;
  const store = extendStore(file, {
    async commit(batch) {
      if (isFull) throw new CodedError("resourceExhausted", "the disk is full");
      await file.commit(batch);
      stored.push(...batch.changes.map(({ ref }) => ref.type));
    },
  });
  const state = await openState({
    store,
    isDeferrable: (type) => type === EtcdBackupKey.type && isDeferrable(EtcdBackupKey),
  });
  cleanup.defer(() => state.close());
  const encryptionKey = new Uint8Array(32);
  await putResource(state, ClusterUUID, { id: "one", spec: { uuid: "u" } });
  await putResource(state, ClusterSecret, { id: "one", spec: { data: Uint8Array.of(1) } });
  await putResource(state, EtcdBackupEncryption, { id: "one", spec: { encryptionKey } });
  stored.length = 0;

  isFull = true;
  await retainAllKeys(state);
  await rejects(state.destroy(refOf(EtcdBackupEncryption, "one")), /the disk is full/);

  isFull = false;
  await state.destroy(refOf(EtcdBackupEncryption, "one"));
  deepStrictEqual(stored, [EtcdBackupKey.type, EtcdBackupEncryption.type]);
});
