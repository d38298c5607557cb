// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ControlPlaneStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER } from "../permissions.ts";

/** The etcd and tunnel conditions of a control plane machine set; the ID is the set's ID. */
export const ControlPlaneStatus = defineResource({
  type: "ControlPlaneStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ControlPlaneStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
});
