// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The TalosUpgradeStatus resource, which reports the progress of a cluster's Talos upgrade.
 *
 * @module
 */

import { defineResource, type Resource } from "../../cosi/resource.ts";
import {
  TalosUpgradeStatusSpec_Phase as Phase,
  TalosUpgradeStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** The progress of a cluster's Talos upgrade; the ID is the cluster's name. */
export const TalosUpgradeStatus = defineResource({
  type: "TalosUpgradeStatuses.omni.sidero.dev",
  namespace: "default",
  schema: TalosUpgradeStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** Whether a Talos upgrade is pending or running, even if the status does not show it yet. */
export function isTalosUpgrading(
  cluster: Resource<typeof Cluster>,
  status: Resource<typeof TalosUpgradeStatus> | undefined,
): boolean {
  if (status === undefined) return false;
  return status.spec.phase !== Phase.Done ||
    status.spec.lastUpgradeVersion !== cluster.spec.talosVersion;
}

/** Whether `version` rolls back an unfinished upgrade to the cluster's previous version. */
export function isReverting(
  version: string,
  status: Resource<typeof TalosUpgradeStatus> | undefined,
): boolean {
  return status?.spec.lastUpgradeVersion === version && status.spec.currentUpgradeVersion !== "";
}
