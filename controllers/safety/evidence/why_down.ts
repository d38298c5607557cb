// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a member of a cluster is down, according to its stored status. @module */

import type { SpecOf } from "../../../lib/cosi/resource.ts";
import type { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { storedCondition } from "./condition.ts";

/** The cause of an absence. If several apply, the first one counts. */
export type DownCause =
  /** It worked until a reboot, an upgrade, a patch or its removal took it down. */
  | "ordered"
  /** It has only just reported a failure. */
  | "unknown"
  | "outOfService"
  /** It is broken or unreachable. The final check reads fresh evidence before it waives a guard. */
  | "failed";

/** Why the machine is down; absent if it serves, even though Talos may not be ready. */
export function whyDown(
  status: SpecOf<typeof ClusterMachineStatus>,
  nowMs: number,
): DownCause | undefined {
  if (status.ready || status.degradedSince !== undefined) return undefined;
  if (status.orderedDownSince !== undefined || status.isRemoved) return "ordered";
  if (status.unreadySince !== undefined && storedCondition(status, nowMs) === "unknown") {
    return "unknown";
  }
  return status.outOfService === undefined ? "failed" : "outOfService";
}

/** Whether an operation or a user has taken the machine down. */
export function isPlannedCause(cause: DownCause | undefined): boolean {
  return cause === "ordered" || cause === "outOfService";
}
