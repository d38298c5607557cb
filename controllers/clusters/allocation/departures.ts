// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which of the machines that were removed from a machine set may start to leave the
 * cluster.
 *
 * Workers queue only in the disruption budget. Control planes start one at a time, except a broken
 * one, which may be blocking the others. The checks here use stored statuses and only avoid a
 * useless drain. The removal queries etcd again before it removes a member.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { listedNames } from "../../../lib/base/words.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { awaitsConsent } from "../../../resources/cluster/wipe_consent.ts";
import { type Hold, isPause } from "../../../resources/maintenance/hold.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import { inLeavingOrder, type SetMember, skipsQueue } from "./members.ts";
import { isQuorum } from "../../safety/etcd/quorum.ts";

/** The inputs of the decision, besides the machine set. */
export interface DepartureFacts {
  readonly members: readonly SetMember[];
  /** The cluster has deletion protection. */
  readonly isProtected?: boolean;
  /** The cluster's etcd has been bootstrapped. */
  readonly hasEtcd: boolean;
  /** The machine that got a bootstrap call whose result is not known yet. */
  readonly starter?: string | undefined;
  /** Set while the cluster is paused or outside its maintenance windows. */
  readonly hold?: Pick<Hold, "kind" | "blocker"> | undefined;
}

/** The machines that may start to leave, and why the next one may not. */
export interface Departures {
  readonly admitted: readonly SetMember[];
  readonly reason: Reason | undefined;
}

/**
 * Whether a pause or a closed maintenance window blocks the removal. Broken machines ignore
 * windows.
 */
export function isHeld(member: SetMember, { hold }: Pick<DepartureFacts, "hold">): boolean {
  return hold !== undefined && (!skipsQueue(member) || isPause(hold));
}

/** Admits as many removed machines as the holds and etcd allow. */
export function planDepartures(
  set: Resource<typeof MachineSet>,
  facts: DepartureFacts,
): Departures {
  const { members } = facts;
  const removed = inLeavingOrder(
    set,
    members.filter(({ membership, node }) =>
      membership === "removed" && !awaitsConsent(node.metadata, facts.isProtected)
    ),
  );
  // A client that deletes a cluster resource by resource, as Terraform does, names every machine.
  const isEmptied = allocationOf(set) === undefined && facts.hold === undefined &&
    members.every(({ membership }) => membership !== "staying");
  if (!isControlPlane(set.metadata) || isEmptied) {
    const admitted = removed.filter((member) => !isHeld(member, facts));
    return { admitted, reason: admitted.length < removed.length ? facts.hold?.blocker : undefined };
  }
  const busy = members.filter(({ membership, isConnected }) =>
    membership === "leaving" && isConnected
  )
    .map(({ id }) => id);
  const admitted: SetMember[] = [];
  let reason: Reason | undefined;
  for (const member of removed) {
    if (member.riskHold !== undefined) {
      reason ??= member.riskHold;
      continue;
    }
    const blocker = isHeld(member, facts)
      ? facts.hold?.blocker
      : member.id === facts.starter
      ? EtcdReason.WaitingForEtcd(
        `etcd may have been started on ${member.id}, so the machine cannot leave until the bootstrap result is known`,
      )
      : !skipsQueue(member) && busy.length > 0
      ? OperationReason.WaitingToLeave(listedNames(busy))
      : facts.hasEtcd
      ? whyNeeded(member, admitted, facts)
      : undefined;
    reason ??= blocker;
    if (blocker !== undefined) continue;
    admitted.push(member);
    if (member.isConnected) busy.push(member.id);
  }
  return { admitted, reason };
}

/** Why removing this control plane now would endanger etcd or the Kubernetes API. */
function whyNeeded(
  member: SetMember,
  admitted: readonly SetMember[],
  { members }: DepartureFacts,
): Reason | undefined {
  const others = members.filter((other) =>
    other !== member && other.membership !== "leaving" && !admitted.includes(other)
  );
  const successorCandidates = others.filter(({ etcd }) => etcd !== "none");
  if (successorCandidates.length === 0) {
    const names = others.length === 0 ? "" : `: ${listedNames(others.map(({ id }) => id))}`;
    return EtcdReason.EtcdQuorumAtRisk(
      `etcd would be lost, because no other control plane has joined it${names}; ` +
        "connect one, or add another machine to the set",
    );
  }
  const { isReady, servesApi = isReady } = member;
  if (skipsQueue(member) && !servesApi) return undefined;
  const unhealthy = successorCandidates.filter(({ etcd }) => etcd === "unhealthy").map(({ id }) =>
    id
  );
  if (!isQuorum(successorCandidates.length - unhealthy.length, successorCandidates.length)) {
    return EtcdReason.EtcdQuorumAtRisk(
      `etcd would lose its quorum without ${member.id}: bring ${
        listedNames(unhealthy)
      } back, or remove that first`,
    );
  }
  // A control plane that is to leave later counts only if none stays.
  const staying = successorCandidates.filter(({ membership }) => membership === "staying");
  const successors = others.some(({ membership }) => membership === "staying")
    ? staying
    : successorCandidates;
  if (!servesApi || successors.some(({ healthGateReason }) => !healthGateReason)) return undefined;
  const details = successors.map(({ id, healthGateReason }) => `${id}: ${healthGateReason}`);
  return OperationReason.WaitingForControlPlaneHandover(
    `${member.id} keeps serving the Kubernetes API until a remaining control plane has passed ` +
      `the health gate (${listedNames(details) || "none has joined etcd"})`,
  );
}
