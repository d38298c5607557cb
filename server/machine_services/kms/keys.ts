// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Provides the cluster keys of the KMS.
 *
 * They are derived from one root key instead of stored, so every backup of the state that has the
 * root key unlocks all disks, even those of clusters that were created after the backup.
 *
 * @module
 */

import type { StateCore } from "../../../lib/cosi/state/core.ts";
import {
  createResource,
  listResources,
  peekResource,
  putResource,
} from "../../../lib/cosi/typed.ts";
import { ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterDiskKey, DeletedDiskKey, KMSRootKey } from "../../../resources/encryption/kms.ts";
import { type ClusterKey, deriveClusterKey } from "../../../resources/encryption/sealed_key.ts";

const ROOT_ID = "root";

/** Whether the server has ever run with a KMS. */
export function hasRootKey(state: StateCore): boolean {
  return peekResource(state, KMSRootKey, ROOT_ID) !== undefined;
}

/** Generates the root key at the first start with a KMS. It is durable when this returns. */
export async function ensureRootKey(state: StateCore): Promise<void> {
  if (hasRootKey(state)) return;
  const spec = { secret: crypto.getRandomValues(new Uint8Array(32)) };
  await createResource(state, KMSRootKey, ROOT_ID, { spec });
}

/**
 * The ID of the key that seals new disks of a cluster. Without the feature `diskEncryption`, config
 * patches can still use the KMS.
 */
export function keyIdOf(state: StateCore, cluster: string): string | undefined {
  return peekResource(state, ClusterDiskKey, cluster)?.spec.keyId ??
    peekResource(state, ClusterUUID, cluster)?.spec.uuid;
}

/** The name of the deleted cluster that had this key; `undefined` if the key is not deleted. */
export function deletedClusterOf(state: StateCore, keyId: string): string | undefined {
  const deleted = peekResource(state, DeletedDiskKey, keyId);
  if (deleted === undefined) return undefined;
  // A cluster that is restored from the etcd backups of a deleted cluster has the same key ID.
  const isInUse = listResources(state, ClusterUUID).some(({ spec }) => spec.uuid === keyId) ||
    listResources(state, ClusterDiskKey).some(({ spec }) => spec.keyId === keyId && !spec.deleted);
  return isInUse ? undefined : deleted.spec.cluster;
}

/** Derives a cluster key; `undefined` if it is deleted, or if the server never had a KMS. */
export function findClusterKey(state: StateCore, keyId: string): ClusterKey | undefined {
  const root = peekResource(state, KMSRootKey, ROOT_ID);
  if (root === undefined || deletedClusterOf(state, keyId) !== undefined) return undefined;
  return deriveClusterKey(root.spec.secret, keyId);
}

/** Stops the server from deriving a key. */
export async function deleteDiskKey(state: StateCore, id: string, cluster: string): Promise<void> {
  await putResource(state, DeletedDiskKey, { id, spec: { cluster } });
}
