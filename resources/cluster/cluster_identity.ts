// SPDX-License-Identifier: AGPL-3.0-or-later

/** The values that a cluster keeps from its creation: UUID, secrets and contract. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterConfigVersionSpecSchema,
  ClusterSecretsSpecSchema,
  ClusterUUIDSchema,
  ImportedClusterSecretsSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** The UUID of a cluster; the ID is the cluster's name. */
export const ClusterUUID = defineResource({
  type: "ClusterUUIDs.omni.sidero.dev",
  namespace: "default",
  schema: ClusterUUIDSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "UUID", jsonPath: "{.uuid}" }],
  },
});

/** The secrets bundle of a cluster; the ID is the cluster's name. */
export const ClusterSecret = defineResource({
  type: "ClusterSecrets.omni.sidero.dev",
  namespace: "default",
  schema: ClusterSecretsSpecSchema,
  writer: "controller",
  access: "hidden",
});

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

/**
 * The version contract under which a cluster's configurations are generated. It changes only on request.
 */
export const ClusterConfigVersion = defineResource({
  type: "ClusterConfigVersions.omni.sidero.dev",
  namespace: "default",
  schema: ClusterConfigVersionSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});
