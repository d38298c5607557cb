// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { KubernetesRolloutSpecSchema } from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { OF_CLUSTER } from "../rights.ts";

/** Which versions of Kubernetes the machines are told; the ID is the cluster's name. */
export const KubernetesRollout = defineResource({
  type: "KubernetesRollouts.batuta.altlinux.org",
  namespace: "default",
  schema: KubernetesRolloutSpecSchema,
  writer: "controller",
  rights: OF_CLUSTER,
  access: "readOnly",
});
