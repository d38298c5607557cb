// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { createArchives } from "../../../adapters/backups/archive.ts";
import { backupOf, fakeSnapshot } from "../../../adapters/backups/testing.ts";
import { silentLogger as log } from "../../../lib/base/log.ts";
import { createWrongClock } from "../../../lib/base/testing_wrong_clock.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { peekResource, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import {
  DeletedCluster,
  EtcdBackupEncryption,
  EtcdBackupKey,
} from "../../../resources/backup/etcd_backups.ts";
import { ClusterSecret, ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { updateDeletedClusters } from "./deleted_clusters.ts";
import { withRetainedKeys } from "./retained_keys.ts";

const DAY_MS = 86_400_000;

Deno.test("the backup key of a deleted cluster is deleted when the retention ends, and the files stay", async () => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const [clock, { signal }] = [createWrongClock(), new AbortController()];
  const state = createState({ store: openMemoryStore() }, []);
  const findArchive = withRetainedKeys(createArchives({ clock, folder, recoveryKeys: [] }), state);
  const archive = findArchive(undefined);
  ok(archive);
  const key = crypto.getRandomValues(new Uint8Array(32));
  await putResource(state, ClusterUUID, { id: "one", spec: { uuid: "u" } });
  await putResource(state, ClusterSecret, { id: "one", spec: { data: Uint8Array.of(1) } });
  await putResource(state, EtcdBackupEncryption, { id: "one", spec: { encryptionKey: key } });
  await archive.save(
    { uuid: "u", key },
    { ...backupOf(fakeSnapshot(512)), isSafetyCopy: true },
    signal,
  );
  const after = async (days: number) => {
    clock.pass(days * DAY_MS);
    const options = { state, findArchive, retentionMs: 30 * DAY_MS, clock, log };
    await updateDeletedClusters(options, true, signal);
    return {
      files: (await archive.list("u", signal)).length,
      listed: peekResource(state, DeletedCluster, "u")?.spec.backups.length,
      key: peekResource(state, EtcdBackupKey, "u")?.spec.encryptionKey.toHex(),
    };
  };
  const kept = { files: 1, listed: 1, key: key.toHex() };
  deepStrictEqual(await after(100), { ...kept, listed: undefined });

  await removeResource(state, EtcdBackupEncryption, "one");
  // A later cluster of the same name is another cluster.
  await putResource(state, ClusterUUID, { id: "one", spec: { uuid: "other" } });
  clock.setError(-730 * DAY_MS);
  deepStrictEqual(await after(0), kept);
  clock.setError(730 * DAY_MS);
  deepStrictEqual(await after(0), kept);
  clock.setError(0);
  deepStrictEqual(await after(29), kept);
  ok(peekResource(state, DeletedCluster, "u")?.spec.backups[0]?.isSafetyCopy);
  deepStrictEqual(await after(1), { files: 1, listed: undefined, key: undefined });
});
