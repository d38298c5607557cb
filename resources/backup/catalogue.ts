// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ResourceType } from "../../lib/cosi/resource.ts";
import {
  DeletedCluster,
  EtcdBackupEncryption,
  EtcdBackupKey,
  EtcdBackupOverallStatus,
  EtcdBackupStatus,
  EtcdManualBackup,
} from "./etcd_backups.ts";
import { EtcdBackupS3Config, EtcdBackupStoreStatus } from "./backup_store.ts";
import { EtcdRecovery, EtcdRecoveryStatus } from "./etcd_recovery.ts";
import { PreservedBackups } from "./preserved_backups.ts";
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
  PreservedBackups,
  ServerBackupRequest,
  ServerBackupStatus,
];
