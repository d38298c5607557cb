// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The record of what deleted accounts and clusters have left under their names. Without it, a rule
 * for a deleted account would look like a rule for a future one.
 *
 * @module
 */

import { defineResource, instantMs, type Metadata } from "../../lib/cosi/resource.ts";
import {
  type OrphanedAccessSpec_Cluster,
  OrphanedAccessSpecSchema,
} from "../../proto/gen/batuta/account_pb.ts";
import { secretNameOf } from "../config/config_secret.ts";
import { OF_ACCOUNTS } from "../permissions.ts";

/** The ID of the only OrphanedAccess. */
export const ORPHANED_ACCESS_ID = "current";

/** The deleted accounts and clusters whose rules or secrets a new one gets only with consent. */
export const OrphanedAccess = defineResource({
  type: "OrphanedAccesses.batuta.altlinux.org",
  namespace: "default",
  schema: OrphanedAccessSpecSchema,
  writer: "access/accounts/orphans.ts",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
});

/** What one deleted cluster has left. */
export type OrphanedCluster = OrphanedAccessSpec_Cluster;

/** Whether a secret is still as the deleted cluster has left it. */
export function isOrphanedSecret(left: OrphanedCluster | undefined, secret: Metadata): boolean {
  return left?.secrets.some(({ name, version, createdMs }) =>
    name === secretNameOf(secret) && version === secret.version &&
    createdMs === instantMs(secret.created)
  ) ?? false;
}
