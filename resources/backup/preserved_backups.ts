// SPDX-License-Identifier: AGPL-3.0-or-later

/** The backups that were taken before a server upgrade gave them a schedule or a location. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { PreservedBackupsSpecSchema } from "../../proto/gen/batuta/durability_pb.ts";

/** The ID of the only {@linkcode PreservedBackups}. */
export const PRESERVED_BACKUPS_ID = "upgrade";

/** The backups that retention never deletes. Its creation time is the time of the upgrade. */
export const PreservedBackups = defineResource({
  type: "PreservedBackups.batuta.altlinux.org",
  namespace: "default",
  schema: PreservedBackupsSpecSchema,
  writer: "server/migrations/new_defaults.ts",
  access: "hidden",
});
