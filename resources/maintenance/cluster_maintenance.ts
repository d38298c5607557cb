// SPDX-License-Identifier: AGPL-3.0-or-later

/** The resources that store pauses and maintenance windows. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterMaintenanceSpecSchema,
  ClusterRolloutControlSpecSchema,
  GlobalPauseSpecSchema,
  RolloutHoldStatusSpecSchema,
} from "../../proto/gen/batuta/maintenance_pb.ts";
import { writable } from "../access.ts";
import { readBy, refused } from "../field_policy.ts";
import { OF_CLUSTER } from "../permissions.ts";

const APPLY = readBy("config.ClusterMachineConfigStatusController");
const SLOTS = readBy("rollout.MachineSetSlotsController");

/**
 * Maintenance windows, pause, rollout timings and auto-repair of a cluster; the ID is the cluster's
 * name. It is separate from the Cluster so that a template sync cannot remove a pause.
 */
export const ClusterMaintenance = defineResource({
  type: "ClusterMaintenances.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterMaintenanceSpecSchema,
  writer: "clients",
  permissions: OF_CLUSTER,
  access: writable(ClusterMaintenanceSpecSchema, {
    reader: SLOTS,
    fields: {
      windows: SLOTS,
      pause: SLOTS,
      pauseRevision: readBy("resources/maintenance/maintenance_rules.ts"),
      openUntil: SLOTS,
      rollouts: refused('is set by "batuta ctl rollout pause" and "rollout resume"; remove it'),
      networkTrial: APPLY,
      controlPlaneWatch: APPLY,
      skippedProbes: readBy("verification.ConfigVerificationController"),
      drainAttempt: readBy("disruption.ClusterDrainStatusController"),
      patchAttempt: readBy("incident.ConfigRollbackController"),
      repair: readBy("repair.ClusterRepairStatusController"),
    },
  }),
});

const HOLD_STATUS = readBy("rollout.RolloutHoldStatusController");

/**
 * The pauses and `--now` of single rollouts, which `rollout pause` and `rollout resume` write; the ID
 * is the cluster's name. It is separate so that a file of maintenance windows cannot end a pause.
 */
export const ClusterRolloutControl = defineResource({
  type: "ClusterRolloutControls.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterRolloutControlSpecSchema,
  writer: "clients",
  permissions: OF_CLUSTER,
  access: writable(ClusterRolloutControlSpecSchema, {
    reader: HOLD_STATUS,
    fields: { rollouts: HOLD_STATUS },
  }),
});

/** The ID of the only GlobalPause. */
export const GLOBAL_PAUSE_ID = "all";

/** Pauses all clusters, also those that are created later, and all git sources; the ID is `all`. */
export const GlobalPause = defineResource({
  type: "GlobalPauses.batuta.altlinux.org",
  namespace: "default",
  schema: GlobalPauseSpecSchema,
  writer: "clients",
  // An account with a role on one cluster must see why that cluster waits.
  permissions: { read: "None", write: "Operator" },
  access: writable(GlobalPauseSpecSchema, { reader: SLOTS, fields: { pause: SLOTS } }),
});

/** The paused rollouts of a cluster, and the changes that pass its holds; the ID is the cluster's name. */
export const RolloutHoldStatus = defineResource({
  type: "RolloutHoldStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: RolloutHoldStatusSpecSchema,
  writer: "controller",
  permissions: { ...OF_CLUSTER, read: "Operator" },
  access: "readOnly",
});
