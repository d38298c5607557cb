// SPDX-License-Identifier: AGPL-3.0-or-later

/** The auto-repair status of a cluster, and the repair steps that need a rollout slot. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterRepairStatusSpecSchema,
  type RepairCase,
} from "../../proto/gen/batuta/maintenance_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** The current repairs and past repair events of a cluster; the ID is the cluster's name. */
export const ClusterRepairStatus = defineResource({
  type: "ClusterRepairStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterRepairStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** The step of a machine's repair. The values are stored, so changing one needs a migration. */
export type RepairStep =
  | "watched"
  /** The repair waits for a rollout slot of the machine's set. */
  | "queued"
  /** The reboot request is about to be sent, or may have been sent. */
  | "rebooting"
  | "rebooted"
  /** The reboot request could not be sent. */
  | "unreachable"
  /** The machine is still unhealthy after waiting and after a reboot. */
  | "failed"
  | "replacing"
  /** A user has canceled the machine's replacement. */
  | "kept"
  | "given up";

/** The `purpose` value of the rollout slots that repairs take. */
export const REPAIR_PURPOSE = "repair";

/** Whether a repair is waiting for a rollout slot or is using one. */
export function needsSlot({ step }: RepairCase): boolean {
  return step === "queued" || step === "rebooting" || step === "rebooted";
}
