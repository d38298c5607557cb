// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ClusterSecretsRotationStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** The progress of a CA rotation; the ID is the cluster's name. */
export const ClusterSecretsRotationStatus = defineResource({
  type: "ClusterSecretsRotationStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ClusterSecretsRotationStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});
