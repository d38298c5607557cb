// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { EtcdBackupOverallStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_SERVER } from "../permissions.ts";

/** The overall backup status of all clusters; there is only one. */
export const EtcdBackupOverallStatus = defineResource({
  type: "EtcdBackupOverallStatuses.omni.sidero.dev",
  namespace: "metrics",
  schema: EtcdBackupOverallStatusSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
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
});
