// SPDX-License-Identifier: AGPL-3.0-or-later

/** The stored rollouts. They record changes; the desired state decides what a machine gets. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  MachineRolloutStatusSpecSchema,
  ProgressDeadlineStatusSpecSchema,
  RolloutSpecSchema,
} from "../../proto/gen/batuta/rollout_record_pb.ts";
import { IN_CLUSTER, OF_CLUSTER, type TypePermissions } from "../permissions.ts";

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

/** How long each unfinished operation has not advanced; the ID is the cluster's name. */
export const ProgressDeadlineStatus = defineResource({
  type: "ProgressDeadlineStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: ProgressDeadlineStatusSpecSchema,
  writer: "controller",
  permissions: { ...OF_CLUSTER, read: "Operator" },
  access: "readOnly",
});
