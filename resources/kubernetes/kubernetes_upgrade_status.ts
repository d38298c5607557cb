// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { KubernetesUpgradeStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** The progress of a Kubernetes upgrade; the ID is the cluster's name. */
export const KubernetesUpgradeStatus = defineResource({
  type: "KubernetesUpgradeStatuses.omni.sidero.dev",
  namespace: "default",
  schema: KubernetesUpgradeStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});
