// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes an EtcdBackup resource for each backup file of a cluster in the backup location.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { EtcdBackup, EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { EtcdRecoveryStatus, markSafetyCopies } from "../../../resources/backup/etcd_recovery.ts";
import { many, one, quiet } from "../../../lib/cosi/inputs.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { BACKUP_TARGET, type BackupPorts } from "./backup_target.ts";

/** The interval at which the location is listed, because users may copy and delete files there. */
const LIST_AGAIN_MS = 15 * 60_000;
/** Ends before the reconcile does, so that a silent bucket does not hide the backups in the folder. */
const LIST_MS = 60_000;
const RETRY_MS = 60_000;

export function etcdBackupController(
  { findArchive }: Pick<BackupPorts, "findArchive">,
): Controller {
  return defineController({
    name: "backup.EtcdBackupController",
    primary: EtcdBackupStatus,
    inputs: {
      backupTarget: BACKUP_TARGET,
      recovery: one(EtcdRecoveryStatus),
      listed: quiet(many(EtcdBackup, LABEL_CLUSTER)),
    },
    outputs: EtcdBackup,
    primaryLabel: LABEL_CLUSTER,
    keepsPrimary: false,
    concurrency: 4,
    gather: async (_status, _reader, { inputs: { backupTarget }, signal }) => {
      const archive = backupTarget && findArchive(backupTarget.bucket);
      return archive
        ? await archive.listRestorable(
          backupTarget.uuid,
          AbortSignal.any([signal, AbortSignal.timeout(LIST_MS)]),
        )
        : { backups: [], error: "" };
    },
    plan: ({ metadata }, { backups, error, listed, recovery }) => {
      // A location that does not answer still has its backups.
      const specs = [
        ...error ? listed.map(({ spec }) => spec) : [],
        ...markSafetyCopies(backups, recovery).map((
          { name, createdMs, sizeBytes, isSafetyCopy = false },
        ) => (
          {
            snapshot: name,
            createdAt: timestampFromMs(createdMs),
            size: BigInt(sizeBytes),
            isSafetyCopy,
          }
        )),
      ];
      return {
        kind: "write",
        outputs: new Map(specs.map((spec) => [
          `${metadata.id}-${spec.createdAt?.seconds}`,
          { spec: { ...spec, listError: error } },
        ])),
        retryAfterMs: error ? RETRY_MS : LIST_AGAIN_MS,
        ...error && { waiting: BackupReason.BackupLocationUnavailable(error) },
      };
    },
  });
}
