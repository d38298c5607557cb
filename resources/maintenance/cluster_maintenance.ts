// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../lib/cosi/resource.ts";
import { ClusterMaintenanceSpecSchema } from "../../proto/gen/batuta/maintenance_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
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
      openUntil: SLOTS,
      networkTrial: APPLY,
      controlPlaneWatch: APPLY,
      skippedProbes: readBy("verification.ConfigVerificationController"),
      patchAttempt: readBy("incident.ConfigRollbackController"),
      repair: readBy("repair.ClusterRepairStatusController"),
    },
  }),
});
