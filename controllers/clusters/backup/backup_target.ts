// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Controller inputs for a cluster's backups (location, UUID and keys), and the function that saves
 * a snapshot of one etcd member.
 *
 * @module
 */

import type {
  Archive,
  ClusterBackupKey,
  FindArchive,
  NewBackup,
} from "../../../adapters/backups/archive.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { derived, every, many, one, quiet } from "../../../lib/cosi/inputs.ts";
import { type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import { EtcdBackupEncryption } from "../../../resources/backup/etcd_backups.ts";
import {
  EtcdBackupS3Config,
  NO_STORE,
  S3_CONFIG_ID,
} from "../../../resources/backup/backup_store.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterSecret, ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { bundleOfSecrets } from "../../../talos/config/secrets/bundle.ts";
import type { EtcdDiskApi } from "../../../talos/etcd_disk.ts";
import type { ReachableMachine } from "./survey.ts";

/** The external dependencies of backups and restores. */
export interface BackupPorts {
  readonly clock: Clock;
  readonly findArchive: FindArchive;
  readonly etcdDisk: EtcdDiskApi;
}

/**
 * Timeout of a transfer, in ms: enough for gigabytes on a slow link. A stalled stream fails much
 * sooner.
 */
export const TRANSFER_MS = 6 * 3_600_000;

/** The S3 bucket that an Admin has configured. */
export const BUCKET = derived(
  { all: every(EtcdBackupS3Config) },
  ({ all }) => all.find(({ metadata }) => metadata.id === S3_CONFIG_ID)?.spec,
);

/** When the bucket's settings were last written; 0 without a bucket. */
export const BUCKET_WRITTEN_MS = derived(
  { all: every(EtcdBackupS3Config) },
  ({ all }) => Math.max(0, ...all.map(({ metadata }) => writtenMs(metadata))),
);

/** The backup settings of the cluster with the primary's ID; absent until a backup is requested. */
export const BACKUP_TARGET = derived(
  {
    bucket: BUCKET,
    uuid: one(ClusterUUID),
    key: one(EtcdBackupEncryption),
    secrets: one(ClusterSecret),
  },
  ({ bucket, uuid, key, secrets }) =>
    uuid && key && secrets &&
    { bucket, secrets, uuid: uuid.spec.uuid, key: key.spec.encryptionKey },
);

/** The backup that the cluster's control plane bootstraps from (`bootstrapSpec.snapshot`). */
export const FIRST_BACKUP = quiet(derived(
  { sets: many(MachineSet, LABEL_CLUSTER, { [LABEL_CONTROL_PLANE_ROLE]: "" }) },
  ({ sets }) => sets[0]?.spec.bootstrapSpec?.snapshot || undefined,
));

/** The value of {@linkcode BACKUP_TARGET}. */
export type BackupTarget = Awaited<ReturnType<typeof BACKUP_TARGET.read>>;

/** Opens the cluster's backup location. Throws `failedPrecondition` without a location or a key. */
export function openBackupTarget(
  { findArchive }: Pick<BackupPorts, "findArchive">,
  backupTarget: BackupTarget,
): [Archive, ClusterBackupKey & NonNullable<BackupTarget>] {
  if (backupTarget === undefined) {
    throw new CodedError(
      "failedPrecondition",
      "The cluster has no encryption key for backups, so etcd snapshots cannot be encrypted",
    );
  }
  const archive = findArchive(backupTarget.bucket);
  if (archive === undefined) throw new CodedError("failedPrecondition", NO_STORE);
  return [archive, backupTarget];
}

/** Saves a snapshot of one etcd member as a backup, whether or not the member has quorum. */
export async function saveMember(
  ports: BackupPorts,
  { metadata, spec }: Resource<typeof Cluster>,
  backupTarget: BackupTarget,
  { target, member }: ReachableMachine,
  signal: AbortSignal,
  kind: Pick<NewBackup, "isScheduled" | "isSafetyCopy">,
): ReturnType<Archive["save"]> {
  const [archive, owner] = openBackupTarget(ports, backupTarget);
  const { aescbcEncryptionSecret, secretboxEncryptionSecret } =
    bundleOfSecrets(owner.secrets.spec).secrets;
  try {
    return await archive.save(owner, {
      cluster: metadata.id,
      versions: {
        talos: spec.talosVersion,
        kubernetes: spec.kubernetesVersion,
        etcd: member?.version ?? "",
      },
      secrets: { aescbcEncryptionSecret, secretboxEncryptionSecret },
      snapshot: ports.etcdDisk[member?.leader ? "snapshot" : "copy"](target, signal),
      ...kind,
    }, signal);
  } catch (cause) {
    throw new CodedError("unavailable", `Cannot back up etcd from machine ${target.machineId}`, {
      cause,
    });
  }
}
