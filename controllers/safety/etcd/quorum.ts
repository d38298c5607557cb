// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides whether etcd can spare a member. Learners have no vote. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { memberName, type Survey } from "./survey.ts";
import type { EtcdMember } from "../../../talos/etcd_member.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";

/** Whether this many members are a majority of the voters. */
export function isQuorum(members: number, voters: number): boolean {
  return members * 2 > voters;
}

/** How many voters may fail without the loss of quorum. */
export function faultTolerance(voters: number): number {
  return Math.max(0, Math.ceil(voters / 2) - 1);
}

/**
 * Whether a rollout may take one voter down. A cluster of one or two never keeps its quorum then, so
 * the rollout only requires that every other voter is healthy.
 */
export function canSpareOne(voters: number, healthyOthers: number): boolean {
  return faultTolerance(voters) === 0
    ? healthyOthers >= voters - 1
    : isQuorum(healthyOthers, voters);
}

/** A reboot of a machine, or the removal of a member. */
export type QuorumChange =
  | {
    readonly reboots: string;
    /** The machine has shown for a while that its own member has no vote. */
    readonly isEtcdDown?: boolean;
    /** How many control planes the cluster has. With more than two, two voters are temporary. */
    readonly controlPlanes?: number;
  }
  | { readonly removes: EtcdMember };

/**
 * Why the change must wait; absent if it costs etcd no quorum. A member counts only if it has answered.
 *
 * @param away Machines that are reachable but may reboot at any moment.
 */
export function findQuorumRisk(
  survey: Survey | undefined,
  change: QuorumChange,
  away: readonly string[] = [],
): Reason | undefined {
  const { EtcdQuorumAtRisk, WaitingForEtcd } = EtcdReason;
  const isReboot = "reboots" in change;
  const { members = [], alive, alarmed = [] } = survey ?? {};
  const own = isReboot
    ? members.find(({ id }) => alive?.get(id)?.machineId === change.reboots)
    : change.removes;
  if (own?.isLearner || isReboot && change.isEtcdDown && own === undefined) return undefined;
  if (alive === undefined) return EtcdQuorumAtRisk("no etcd member is reachable that has a quorum");
  // Removing a dead member never reduces availability.
  const mayVote = isReboot || alive.has(change.removes.id);
  if (mayVote && members.some(({ id, isLearner }) => isLearner && (isReboot || alive.has(id)))) {
    return WaitingForEtcd("a new member is joining etcd, and is still catching up");
  }
  const voters = members.filter(({ isLearner }) => !isLearner);
  const rest = voters.filter(({ id }) => id !== own?.id);
  // A corrupt member is no substitute for an intact one. A member without a vote may always go.
  const suspects = mayVote && !alarmed.some((id) => id === own?.id) ? alarmed : [];
  const missing = rest.filter(({ id }) => {
    const machine = alive.get(id)?.machineId;
    return machine === undefined || suspects.includes(id) || mayVote && away.includes(machine);
  });
  const left = rest.length - missing.length;
  if (isReboot) {
    const isIncomplete = voters.length === 2 && (change.controlPlanes ?? 0) > 2;
    return (isIncomplete ? isQuorum(left, 2) : canSpareOne(voters.length, left))
      ? undefined
      : EtcdQuorumAtRisk(
        `etcd would lose its quorum without ${change.reboots}: ${left} of its ${voters.length} members ` +
          `would be left healthy; bring ${
            missing.map(memberName).join(", ") || "the others"
          } back, ` +
          "or remove them from the cluster",
      );
  }
  if (isQuorum(left, rest.length)) return undefined;
  return EtcdQuorumAtRisk(
    rest.length === 0
      ? "it is the last voting member"
      : `only ${left} of the ${rest.length} remaining members would be available, which is no ` +
        `quorum; unavailable: ${missing.map(memberName).join(", ")}`,
  );
}
