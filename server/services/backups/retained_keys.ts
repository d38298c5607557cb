// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps a copy of the keys that a cluster's etcd backups need, so that the backups stay restorable
 * after the cluster is deleted. The copy is written before each backup, so no backup file exists
 * without its key.
 *
 * @module
 */

import type { FindArchive } from "../../../adapters/backups/archive.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { deferring } from "../../../lib/cosi/state/write_outage.ts";
import { listResources, peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { EtcdBackupEncryption, EtcdBackupKey } from "../../../resources/backup/etcd_backups.ts";
import { ClusterSecret, ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";

async function retainKey(state: StateCore, cluster: string): Promise<void> {
  const id = peekResource(state, ClusterUUID, cluster)?.spec.uuid;
  const encryptionKey = peekResource(state, EtcdBackupEncryption, cluster)?.spec.encryptionKey;
  const secrets = peekResource(state, ClusterSecret, cluster)?.spec.data;
  if (id === undefined || encryptionKey === undefined || secrets === undefined) return;
  await putResource(state, EtcdBackupKey, { id, spec: { cluster, encryptionKey, secrets } });
}

/**
 * Copies the keys of all clusters, including those whose backups an earlier release made. On a full
 * disk the copies stay in memory, and are stored before any write that could delete the originals.
 */
export async function retainAllKeys(state: StateCore): Promise<void> {
  const keys = listResources(state, EtcdBackupEncryption);
  await Promise.all(keys.map(({ metadata }) => retainKey(deferring(state), metadata.id)));
}

/** Wraps archives so that they copy a cluster's keys before saving its backup. */
export function withRetainedKeys(findArchive: FindArchive, state: StateCore): FindArchive {
  return (bucket) => {
    const archive = findArchive(bucket);
    return archive && {
      ...archive,
      async save(owner, backup, signal) {
        await retainKey(state, backup.cluster);
        return await archive.save(owner, backup, signal);
      },
    };
  };
}
