// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { KubernetesManifestGroupStatusSpecSchema } from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { SECRET_IN_CLUSTER } from "../permissions.ts";

/** The diffs and errors of a manifest group's objects. They can quote the objects. */
export const KubernetesManifestGroupStatus = defineResource({
  type: "KubernetesManifestGroupStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: KubernetesManifestGroupStatusSpecSchema,
  writer: "controller",
  permissions: SECRET_IN_CLUSTER,
  access: "readOnly",
});
