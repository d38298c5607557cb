// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { KubernetesStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** Nodes and static pods as a cluster's Kubernetes reports them; the ID is the cluster's name. */
export const KubernetesStatus = defineResource({
  type: "KubernetesStatuses.omni.sidero.dev",
  namespace: "default",
  schema: KubernetesStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});
