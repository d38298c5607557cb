// SPDX-License-Identifier: AGPL-3.0-or-later

/** The store of backups and its status. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  EtcdBackupS3ConfSpecSchema,
  EtcdBackupStoreStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { FOR_ADMINS, OF_SERVER } from "../permissions.ts";

const reader = readBy("backup.EtcdBackupStatusController");

/** The S3 bucket for etcd backups, with its credentials; there is only one. */
export const EtcdBackupS3Config = defineResource({
  type: "EtcdBackupS3Configs.omni.sidero.dev",
  namespace: "default",
  schema: EtcdBackupS3ConfSpecSchema,
  writer: "clients",
  permissions: { ...FOR_ADMINS, requiresAuthIfPublic: true },
  access: writable(EtcdBackupS3ConfSpecSchema, {
    reader,
    fields: {
      bucket: reader,
      region: reader,
      endpoint: reader,
      accessKeyId: reader,
      secretAccessKey: reader,
      sessionToken: reader,
    },
  }),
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
});

/** The fixed ID that clients use. */
export const S3_CONFIG_ID = "etcd-backup-s3-conf";

/** The backup location and its health; there is only one. */
export const EtcdBackupStoreStatus = defineResource({
  type: "EtcdBackupStoreStatuses.omni.sidero.dev",
  namespace: "ephemeral",
  schema: EtcdBackupStoreStatusSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Configuration Name", jsonPath: "{.configurationname}" }, {
      name: "Configuration Error",
      jsonPath: "{.configurationerror}",
    }],
  },
  ephemeral: true,
});

/** The fixed ID that clients use. */
export const STORE_STATUS_ID = "etcdbackup-store-status";

/** The error text when no backup location is configured. */
export const NO_STORE = "the server has no backup location: set etcdBackup.folder in its " +
  "configuration, or create an EtcdBackupS3Config";
