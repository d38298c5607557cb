// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The EtcdBackupStoreStatus resource, which reports the etcd backup location and its health.
 *
 * @module
 */

import { defineResource } from "../../cosi/resource.ts";
import { EtcdBackupStoreStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_SERVER } from "../permissions.ts";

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
