// SPDX-License-Identifier: AGPL-3.0-or-later

/** The status of the server's own backups, and the request for one. @module */

import { defineResource, instantMs, type Resource } from "../../lib/cosi/resource.ts";
import {
  ServerBackupRequestSpecSchema,
  ServerBackupStatusSpecSchema,
} from "../../proto/gen/batuta/durability_pb.ts";
import { writableFor } from "../access.ts";
import { FOR_ADMINS, OF_SERVER } from "../permissions.ts";

/** The ID of the only ServerBackupStatus and of the only ServerBackupRequest. */
export const SERVER_BACKUP_ID = "server";

/** The last backup of the server's state, configuration and keys. */
export const ServerBackupStatus = defineResource({
  type: "ServerBackupStatuses.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: ServerBackupStatusSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Last Backup", jsonPath: "{.lastbackuptime}" },
      { name: "Location", jsonPath: "{.location}" },
      { name: "Error", jsonPath: "{.error}" },
    ],
  },
  ephemeral: true,
});

/** Requests an immediate backup of the server. */
export const ServerBackupRequest = defineResource({
  type: "ServerBackupRequests.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: ServerBackupRequestSpecSchema,
  writer: "clients",
  permissions: FOR_ADMINS,
  access: writableFor(ServerBackupRequestSpecSchema, "backup.ServerBackupStatusController"),
  ephemeral: true,
});

/**
 * The time after which the server's next backup is overdue, in Unix ms: two intervals after the last
 * backup, or after the start of a server without one. `Infinity` without a schedule.
 */
export function serverBackupOverdueMs(
  { metadata, spec }: Resource<typeof ServerBackupStatus>,
): number {
  if (spec.interval === undefined) return Infinity;
  return instantMs(spec.lastBackupTime ?? metadata.created) + 2 * instantMs(spec.interval);
}
