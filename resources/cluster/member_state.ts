// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The state of a cluster's member. Controllers, views and clients ask this module whether a member
 * is expected to serve, and why one does not.
 *
 * "Out of service" is stored in the DisruptionRequest, and no other request or canceled removal
 * ends it. Such an absence blames no change.
 *
 * @module
 */

import type { Resource } from "../../lib/cosi/resource.ts";
import { RemovalStep } from "../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterStatusSpec_Phase as Phase } from "../../proto/gen/omni/specs_pb.ts";
import type { ClusterMachineStatus } from "./cluster_machine.ts";
import type { ClusterStatus } from "./cluster_statuses.ts";

/** The state of a member. If several apply, the last one counts. */
export type MemberState =
  /** It is ready, even if its removal is queued. */
  | "serving"
  /** It should serve, and is not ready. It may only be booting or unreachable, so no guard is waived. */
  | "failed"
  /** A user has taken it out of service. It may run or be off, and counts for the quorum and the budget. */
  | "outOfService"
  /** Its removal has started. It may still run pods and vote in etcd. */
  | "leaving"
  /** Its removal is final, and is past the drain and etcd. Its reset may wait for days. */
  | "departed";

type Member = Pick<Resource<typeof ClusterMachineStatus>, "spec">;

/** Derives the state of a member from its status. */
export function memberStateOf({ spec }: Member): MemberState {
  if (spec.isRemoved) {
    const hasLeft = spec.removalStep > RemovalStep.ETCD && !spec.isRemovalCancelable;
    return hasLeft ? "departed" : "leaving";
  }
  if (spec.outOfService !== undefined) return "outOfService";
  return spec.ready ? "serving" : "failed";
}

/** Whether the member is neither leaving nor departed. */
export function staysInCluster(member: Member): boolean {
  const state = memberStateOf(member);
  return state !== "leaving" && state !== "departed";
}

/** Whether the member is out of service and not ready, which is no fault. */
export function isPlannedAbsence(member: Member): boolean {
  return memberStateOf(member) === "outOfService" && !member.spec.ready;
}

/**
 * Whether the member's failed checks say nothing about a change, because it is down on purpose. A
 * failure that it reported before it was taken out of service still counts.
 */
export function isExemptFromChecks(member: Member | undefined): boolean {
  if (member === undefined || memberStateOf(member) !== "outOfService") return false;
  const { ready, silentSince, outOfService } = member.spec;
  // A status stays ready through the first seconds of a silence.
  const isDown = !ready || silentSince !== undefined;
  return isDown && !outOfService?.hadFailed;
}

/** Whether a cluster serves, and the machines that it lacks are exactly those out of service. */
export function lacksOnlyPlannedAbsences(
  { spec }: Resource<typeof ClusterStatus>,
  members: readonly Member[],
): boolean {
  if (spec.phase !== Phase.RUNNING || !spec.kubernetesAPIReady) return false;
  const { total = 0, healthy = 0 } = spec.machines ?? {};
  return healthy < total && members.filter(isPlannedAbsence).length === total - healthy;
}
