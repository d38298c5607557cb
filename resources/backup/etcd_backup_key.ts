// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { EtcdBackupKeySpecSchema } from "../../proto/gen/batuta/durability_pb.ts";

/** A copy of a cluster's backup key and secrets that outlives the cluster; the ID is its UUID. */
export const EtcdBackupKey = defineResource({
  type: "EtcdBackupKeys.batuta.altlinux.org",
  namespace: "default",
  schema: EtcdBackupKeySpecSchema,
  writer: "server/services/backups/retained_keys.ts",
  access: "hidden",
  display: { sensitive: true },
});
