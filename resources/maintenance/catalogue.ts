// SPDX-License-Identifier: AGPL-3.0-or-later

import {
  ClusterMaintenance,
  ClusterRolloutControl,
  GlobalPause,
  RolloutHoldStatus,
} from "./cluster_maintenance.ts";
import { ClusterRepairStatus } from "./cluster_repair_status.ts";
import {
  ClusterDisruptions,
  ClusterDrainStatus,
  ClusterHookStatus,
  DisruptionRequest,
  MachineDisruption,
} from "./disruption.ts";

/** The resource types of holds, repairs and disruptions. */
export const MAINTENANCE_TYPES = [
  ClusterMaintenance,
  ClusterRolloutControl,
  GlobalPause,
  RolloutHoldStatus,
  ClusterRepairStatus,
  ClusterDisruptions,
  ClusterDrainStatus,
  ClusterHookStatus,
  DisruptionRequest,
  MachineDisruption,
];
