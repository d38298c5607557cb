// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ImportedClusterSecretsSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/**
 * The secrets bundle of a cluster that is being imported; the ID is the cluster's name. Clients can
 * create and delete it, but never read it.
 */
export const ImportedClusterSecret = defineResource({
  type: "ImportedClusterSecrets.omni.sidero.dev",
  namespace: "default",
  schema: ImportedClusterSecretsSpecSchema,
  writer: "server/api/adoption.ts",
  permissions: OF_CLUSTER,
  access: "hidden",
});
