// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../cosi/resource.ts";
import {
  BackupDataSpecSchema,
  EtcdBackupEncryptionSpecSchema,
  EtcdBackupOverallStatusSpecSchema,
  EtcdBackupS3ConfSpecSchema,
  EtcdBackupSpecSchema,
  EtcdBackupStatusSpecSchema,
  EtcdBackupStoreStatusSpecSchema,
  EtcdManualBackupSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { refusedType } from "../access.ts";
import { FOR_ADMINS, IN_CLUSTER, OF_CLUSTER, OF_SERVER } from "../rights.ts";

/** Types about backups of etcd that clients may ask for and nobody writes yet. */
export const UNWRITTEN_BACKUP: readonly ResourceType[] = [
  // What a backup of etcd needs to know of a cluster; the ID is the cluster's name.
  defineResource({
    type: "BackupDatas.omni.sidero.dev",
    namespace: "default",
    schema: BackupDataSpecSchema,
    writer: "nobody",
    access: "hidden",
  }),
  // A backup that the store holds.
  defineResource({
    type: "EtcdBackups.omni.sidero.dev",
    namespace: "external",
    schema: EtcdBackupSpecSchema,
    writer: "nobody",
    rights: IN_CLUSTER,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Created At", jsonPath: "{.createdat}" }, {
        name: "Snapshot",
        jsonPath: "{.snapshot}",
      }],
    },
    ephemeral: true,
  }),
  // The key that a cluster's backups are encrypted with; the ID is the cluster's name.
  defineResource({
    type: "EtcdBackupEncryptions.omni.sidero.dev",
    namespace: "default",
    schema: EtcdBackupEncryptionSpecSchema,
    writer: "nobody",
    access: "hidden",
  }),
  // The state of backups over all clusters; one resource.
  defineResource({
    type: "EtcdBackupOverallStatuses.omni.sidero.dev",
    namespace: "metrics",
    schema: EtcdBackupOverallStatusSpecSchema,
    writer: "nobody",
    rights: OF_SERVER,
    access: "readOnly",
    display: {
      displayType: "EtcdBackupOverallStatus",
      printColumns: [
        { name: "Configuration Name", jsonPath: "{.configurationname}" },
        { name: "Configuration Error", jsonPath: "{.configurationerror}" },
        { name: "Last Backup Status", jsonPath: "{.lastbackupstatus.status}" },
        { name: "Last Backup Error", jsonPath: "{.lastbackupstatus.error}" },
        { name: "Last Backup Time", jsonPath: "{.lastbackupstatus.lastbackuptime}" },
        { name: "Configuration Attempt", jsonPath: "{.lastbackupstatus.lastbackupattempt}" },
      ],
    },
    ephemeral: true,
  }),
  // The bucket that backups go to, with its credentials; one resource.
  defineResource({
    type: "EtcdBackupS3Configs.omni.sidero.dev",
    namespace: "default",
    schema: EtcdBackupS3ConfSpecSchema,
    writer: "nobody",
    rights: FOR_ADMINS,
    access: refusedType(
      "is not supported yet: this server makes no backups of etcd; talosctl etcd snapshot makes one",
    ),
    display: {
      printColumns: [
        { name: "Bucket", jsonPath: "{.bucket}" },
        { name: "Region", jsonPath: "{.region}" },
        { name: "Endpoint", jsonPath: "{.endpoint}" },
        { name: "Access Key ID", jsonPath: "{.accesskeyid}" },
        { name: "Session Token", jsonPath: "{.sessiontoken}" },
      ],
      sensitive: true,
    },
  }),
  // The last backup of a cluster; the ID is the cluster's name.
  defineResource({
    type: "EtcdBackupStatuses.omni.sidero.dev",
    namespace: "metrics",
    schema: EtcdBackupStatusSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: "readOnly",
    display: {
      displayType: "EtcdBackupStatus",
      printColumns: [
        { name: "Status", jsonPath: "{.status}" },
        { name: "Error", jsonPath: "{.error}" },
        { name: "Last Backup", jsonPath: "{.lastbackuptime}" },
        { name: "Last Backup Attempt", jsonPath: "{.lastbackupattempt}" },
      ],
    },
    ephemeral: true,
  }),
  // Where backups go and whether that works; one resource.
  defineResource({
    type: "EtcdBackupStoreStatuses.omni.sidero.dev",
    namespace: "ephemeral",
    schema: EtcdBackupStoreStatusSpecSchema,
    writer: "nobody",
    rights: OF_SERVER,
    access: "readOnly",
    display: {
      displayType: "EtcdBackupStoreStatus",
      printColumns: [{ name: "Configuration Name", jsonPath: "{.configurationname}" }, {
        name: "Configuration Error",
        jsonPath: "{.configurationerror}",
      }],
    },
    ephemeral: true,
  }),
  // Asks for a backup at once; the ID is the cluster's name.
  defineResource({
    type: "EtcdManualBackups.omni.sidero.dev",
    namespace: "ephemeral",
    schema: EtcdManualBackupSpecSchema,
    writer: "nobody",
    rights: OF_CLUSTER,
    access: refusedType(
      "is not supported yet: this server makes no backups of etcd; talosctl etcd snapshot makes one",
    ),
    display: {
      printColumns: [{ name: "Backup At", jsonPath: "{.backupat}" }],
    },
    ephemeral: true,
  }),
];
