// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ClusterMaintenanceSpecSchema } from "../../proto/gen/batuta/maintenance_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../fates.ts";
import { OF_CLUSTER } from "../rights.ts";

const APPLY = readBy("config.ClusterMachineConfigStatusController");
const SLOTS = readBy("rollout.MachineSetSlotsController");

/**
 * When a cluster may be disrupted; the ID is the cluster's name. It is no part of the Cluster,
 * because the sync of a template would take a pause away.
 */
export const ClusterMaintenance = defineResource({
  type: "ClusterMaintenances.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterMaintenanceSpecSchema,
  writer: "clients",
  rights: OF_CLUSTER,
  access: writable(ClusterMaintenanceSpecSchema, {
    reader: SLOTS,
    fields: {
      windows: SLOTS,
      pause: SLOTS,
      openUntil: SLOTS,
      networkTrial: APPLY,
      controlPlaneWatch: APPLY,
      repair: readBy("repair.ClusterRepairStatusController"),
    },
  }),
});
