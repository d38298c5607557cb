// SPDX-License-Identifier: AGPL-3.0-or-later

/** The stored rollouts. They record changes; the desired state decides what a machine gets. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  MachineRolloutStatusSpecSchema,
  RolloutSpecSchema,
} from "../../proto/gen/batuta/rollout_record_pb.ts";
import { IN_CLUSTER, type TypePermissions } from "../permissions.ts";

/** The Reader role sees neither the names of patches nor authors. */
const PERMISSIONS: TypePermissions = { ...IN_CLUSTER, read: "Operator" };

/** One change of a cluster with its author, machines and outcome; the ID is CLUSTER-ROLLOUT. */
export const Rollout = defineResource({
  type: "Rollouts.batuta.altlinux.org",
  namespace: "default",
  schema: RolloutSpecSchema,
  writer: "controller",
  permissions: PERMISSIONS,
  access: "readOnly",
});

/** The phase of a machine in each of its rollouts; the ID is the machine's UUID. */
export const MachineRolloutStatus = defineResource({
  type: "MachineRolloutStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: MachineRolloutStatusSpecSchema,
  writer: "controller",
  permissions: PERMISSIONS,
  access: "readOnly",
});
