// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Blocks writes to a cluster's Kubernetes API while the cluster is locked or paused. Maintenance
 * windows do not apply, because these writes disrupt no machine.
 *
 * @module
 */

import type { Found } from "../../lib/cosi/inputs.ts";
import { type Wait, wait } from "../../lib/cosi/plan.ts";
import type { Cluster } from "../../resources/cluster/cluster.ts";
import type { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { findHold } from "../../resources/maintenance/hold.ts";
import { clusterLockOf } from "../safety/guards/slot_state.ts";

/** The wait for a lock or a pause; `undefined` without either. */
export function findWriteBlocker({ cluster, maintenance, nowMs }: {
  readonly cluster: Found<typeof Cluster>;
  readonly maintenance: Found<typeof ClusterMaintenance>;
  readonly nowMs: number;
}): Wait | undefined {
  const lock = clusterLockOf(cluster?.metadata);
  if (lock !== undefined) return wait(lock);
  const hold = findHold(maintenance?.spec, nowMs);
  return hold?.kind === "pause"
    ? wait(hold.blocker, { retryAfterMs: hold.retryAfterMs })
    : undefined;
}
