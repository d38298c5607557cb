// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ResourceType } from "../../cosi/resource.ts";
import { DeletedCluster } from "./deleted_cluster.ts";
import { EtcdBackupEncryption } from "./etcd_backup_encryption.ts";
import { EtcdBackupKey } from "./etcd_backup_key.ts";
import { EtcdBackupOverallStatus } from "./etcd_backup_overall_status.ts";
import { EtcdBackupS3Config } from "./etcd_backup_s3_config.ts";
import { EtcdBackupStatus } from "./etcd_backup_status.ts";
import { EtcdBackupStoreStatus } from "./etcd_backup_store_status.ts";
import { EtcdManualBackup } from "./etcd_manual_backup.ts";
import { EtcdRecovery } from "./etcd_recovery.ts";
import { EtcdRecoveryStatus } from "./etcd_recovery_status.ts";
import { ServerBackupRequest, ServerBackupStatus } from "./server_backup.ts";

/** The resource types of backups and restores. */
export const BACKUP_TYPES: readonly ResourceType[] = [
  EtcdRecovery,
  EtcdRecoveryStatus,
  EtcdManualBackup,
  EtcdBackupS3Config,
  EtcdBackupStoreStatus,
  EtcdBackupStatus,
  EtcdBackupOverallStatus,
  EtcdBackupEncryption,
  DeletedCluster,
  EtcdBackupKey,
  ServerBackupRequest,
  ServerBackupStatus,
];
