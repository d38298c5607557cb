// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Installations and upgrades of machines that are in no cluster.
 *
 * A machine has a task or a cluster, never both: no ClusterMachine is created during a task, and a
 * task fails before its first call if a machine set has the machine.
 *
 * @module
 */

import { defineResource, type Resource } from "../../lib/cosi/resource.ts";
import {
  MaintenanceTaskSpecSchema,
  MaintenanceTaskStatusSpec_Step as Step,
  MaintenanceTaskStatusSpecSchema,
} from "../../proto/gen/batuta/installation_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/**
 * The last request to install or upgrade Talos on a machine that is in no cluster; the ID is the
 * machine's UUID.
 */
export const MaintenanceTask = defineResource({
  type: "MaintenanceTasks.batuta.altlinux.org",
  namespace: "default",
  schema: MaintenanceTaskSpecSchema,
  writer: "server/services/operations/lifecycle.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Talos Version", jsonPath: "{.version}" }, {
      name: "Disk",
      jsonPath: "{.disk}",
    }],
  },
});

/** The progress and the result of a MaintenanceTask. */
export const MaintenanceTaskStatus = defineResource({
  type: "MaintenanceTaskStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: MaintenanceTaskStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Step", jsonPath: "{.step}" }, { name: "Error", jsonPath: "{.error}" }],
  },
});

/** Whether a task has not ended. No cluster takes the machine meanwhile. */
export function isTaskActive(
  task: Resource<typeof MaintenanceTask> | undefined,
  status: Resource<typeof MaintenanceTaskStatus> | undefined,
): boolean {
  if (task === undefined) return false;
  return status?.spec.request !== task.spec.request ||
    status.spec.step !== Step.DONE && status.spec.step !== Step.FAILED;
}
