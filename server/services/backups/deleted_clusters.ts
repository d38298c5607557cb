// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the etcd backups of deleted clusters, and deletes their key when the retention ends. The
 * files are never deleted, because a recovery key can still read them.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { FindArchive } from "../../../adapters/backups/archive.ts";
import { type Clock, earliestMs, latestMs } from "../../../lib/base/clock.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { periodic, type Reconciler } from "../../../lib/cosi/engine/reconciler.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import {
  listResources,
  peekResource,
  putResource,
  removeResource,
} from "../../../lib/cosi/typed.ts";
import { DeletedCluster, EtcdBackupKey } from "../../../resources/backup/etcd_backups.ts";
import {
  EtcdBackupS3Config,
  NO_STORE,
  S3_CONFIG_ID,
} from "../../../resources/backup/backup_store.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { ANNOTATION_RESTORE_FROM } from "../../../resources/labels.ts";

export interface DeletedClustersOptions {
  readonly state: StateCore;
  readonly findArchive: FindArchive;
  readonly retentionMs: number;
  readonly clock: Clock;
  readonly log: Logger;
}

type Key = Resource<typeof EtcdBackupKey>;

const ROUND_MS = 2_000;
/** The backup store is listed every ten minutes. */
const ROUNDS_PER_LISTING = 300;

export function deletedClusterReconciler(options: DeletedClustersOptions): Reconciler {
  let round = 0;
  return periodic(
    "backup.DeletedClusters",
    ROUND_MS,
    (signal) => updateDeletedClusters(options, round++ % ROUNDS_PER_LISTING === 0, signal),
  );
}

/** Runs one update. Unless `listsAll` is set, it lists backups only for newly deleted clusters. */
export async function updateDeletedClusters(
  options: DeletedClustersOptions,
  listsAll: boolean,
  signal: AbortSignal,
): Promise<void> {
  const { state, clock } = options;
  if (state.snapshot(EtcdBackupKey).length === 0) return;
  const used = uuidsInUse(state);
  for (const { metadata: { id } } of state.snapshot(EtcdBackupKey)) {
    const key = peekResource(state, EtcdBackupKey, id);
    if (key === undefined) continue;
    const { deleted, ...kept } = key.spec;
    if (used.has(id)) {
      if (deleted === undefined) continue;
      await putResource(state, EtcdBackupKey, { id, spec: kept });
      await removeResource(state, DeletedCluster, id);
    } else if (deleted === undefined) {
      const spec = { ...kept, deleted: timestampFromMs(latestMs(clock)) };
      await putResource(state, EtcdBackupKey, { id, spec });
      await listOrDelete({ ...key, spec }, options, signal);
    } else if (listsAll) await listOrDelete(key, options, signal);
  }
}

/** The UUIDs that clusters have, or are about to take over. */
function uuidsInUse(state: StateCore): Set<string | undefined> {
  return new Set([
    ...listResources(state, ClusterUUID).map(({ spec }) => spec.uuid),
    ...state.snapshot(Cluster).map(({ metadata }) => metadata.annotations[ANNOTATION_RESTORE_FROM]),
  ]);
}

async function listOrDelete(
  { metadata: { id }, spec: { cluster, deleted } }: Key,
  { state, findArchive, retentionMs, clock, log }: DeletedClustersOptions,
  signal: AbortSignal,
): Promise<void> {
  const expiresMs = instantMs(deleted) + retentionMs;
  if (earliestMs(clock) >= expiresMs) {
    // A cluster may have taken over the UUID since this round began.
    if (uuidsInUse(state).has(id)) return;
    await removeResource(state, EtcdBackupKey, id);
    await removeResource(state, DeletedCluster, id);
    return log.info("retention expired: etcd backup key of a deleted cluster removed", {
      id: cluster,
    });
  }
  const times = {
    deleted: timestampFromMs(instantMs(deleted)),
    expires: timestampFromMs(expiresMs),
  };
  const archive = findArchive(peekResource(state, EtcdBackupS3Config, S3_CONFIG_ID)?.spec);
  const listed = archive && await archive.listRestorable(id, signal);
  signal.throwIfAborted();
  const backups = (listed?.backups ?? []).map((
    { name, createdMs, sizeBytes, isSafetyCopy = false },
  ) => ({
    snapshot: name,
    createdAt: timestampFromMs(createdMs),
    size: BigInt(sizeBytes),
    isSafetyCopy,
  }));
  const error = listed?.error ?? NO_STORE;
  await putResource(state, DeletedCluster, { id, spec: { cluster, ...times, backups, error } });
}
