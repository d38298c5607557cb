// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ClusterAffiliatesSpecSchema } from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";

/** The entries of machines in discovery services; the ID is the cluster's name. */
export const ClusterAffiliates = defineResource({
  type: "ClusterAffiliates.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterAffiliatesSpecSchema,
  writer: "controller",
  access: "hidden",
});
