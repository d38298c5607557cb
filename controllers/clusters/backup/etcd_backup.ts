// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes an EtcdBackup resource for each backup file of a cluster in the backup location.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { EtcdBackup, EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { one, unread } from "../../../lib/cosi/inputs.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { BACKUP_TARGET, type BackupPorts } from "./backup_target.ts";

/** The interval at which the location is listed, because users may copy and delete files there. */
const LIST_AGAIN_MS = 15 * 60_000;

export function etcdBackupController(
  { findArchive }: Pick<BackupPorts, "findArchive">,
): Controller {
  return defineController({
    name: "backup.EtcdBackupController",
    primary: EtcdBackupStatus,
    inputs: { backupTarget: BACKUP_TARGET, recovery: unread(one(EtcdRecoveryStatus)) },
    outputs: EtcdBackup,
    primaryLabel: LABEL_CLUSTER,
    keepsPrimary: false,
    concurrency: 4,
    gather: async (_status, _reader, { inputs: { backupTarget }, signal }) => ({
      backups:
        await (backupTarget && findArchive(backupTarget.bucket)?.list(backupTarget.uuid, signal)) ??
          [],
    }),
    plan: ({ metadata }, { backups }) => ({
      kind: "write",
      outputs: new Map(backups.map(({ name, createdMs, sizeBytes }) => [
        `${metadata.id}-${createdMs / 1000}`,
        {
          spec: { snapshot: name, createdAt: timestampFromMs(createdMs), size: BigInt(sizeBytes) },
        },
      ])),
      retryAfterMs: LIST_AGAIN_MS,
    }),
  });
}
