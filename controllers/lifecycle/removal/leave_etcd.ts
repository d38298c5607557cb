// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Removes a machine's member from etcd, after checking that the other members keep their quorum.
 *
 * A member is removed only if the machine reported its ID, or if both its name and its address
 * match the machine. A member that another machine reported is never removed.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { BlockedError } from "../../../lib/cosi/plan.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { EtcdMember } from "../../../talos/etcd_member.ts";
import { listUnavailable, withEtcdMutex } from "../../safety/etcd/mutex.ts";
import {
  findVoter,
  isMemberAt,
  memberName,
  surveyEtcd,
  type SurveyPort,
} from "../../safety/etcd/survey.ts";
import type { EtcdMembership, LeaveEtcd } from "./removal_facts.ts";
import { findQuorumRisk } from "../../safety/etcd/quorum.ts";
import type { FinalCheck } from "../../rollout/disruption/final_check.ts";

/** The Talos calls that remove an etcd member. */
export type EtcdPort = SurveyPort & Pick<TalosApi, "etcdLeave" | "etcdRemoveMember">;

type Departure = Omit<LeaveEtcd, "kind"> & { readonly check: FinalCheck };

const ADVICE =
  "if this persists, bring the other control planes back, or force-remove the machine with " +
  '"batuta ctl machine release"';

/** Lets the member leave by itself, or removes it through another control plane. */
export async function leaveEtcd(
  talos: EtcdPort,
  action: Departure,
  signal: AbortSignal,
): Promise<void> {
  try {
    await withEtcdMutex(talos, action.etcd.cluster, () => removeMember(talos, action, signal));
  } catch (cause) {
    if (cause instanceof BlockedError && !(cause.reason.code in EtcdReason)) throw cause;
    const message = `Cannot remove the machine's etcd member (${ADVICE})`;
    throw new BlockedError(EtcdReason.EtcdQuorumAtRisk(message), { cause });
  }
}

async function removeMember(
  talos: EtcdPort,
  { target, etcd, check, isDryRun }: Departure,
  signal: AbortSignal,
  isGentle = true,
): Promise<void> {
  const announced = listUnavailable(talos);
  const survey = await surveyEtcd(
    talos,
    target === undefined ? etcd.peers : [...etcd.peers, target],
    signal,
  );
  const own = target && survey.members.find(({ id }) => survey.alive.get(id) === target);
  const otherMemberIds = [...etcd.otherMemberIds, ...survey.alive.keys()];
  const member = own ?? memberOf(survey.members, { ...etcd, otherMemberIds });
  if (member === undefined) return;
  const risk = findQuorumRisk(survey, { removes: member }, [
    ...announced,
    ...await etcd.findAway(),
  ]);
  const voter = findVoter(survey, member);
  if (voter === undefined) {
    throw new CodedError("failedPrecondition", "it is the last voting member");
  }
  if (isDryRun) return void await check.clear(voter, signal, risk);
  if (target === undefined || own === undefined || own.isLearner || !isGentle) {
    return await talos.etcdRemoveMember(await check.clear(voter, signal, risk), member.id, {
      signal,
    });
  }
  // The member may have left although the reply was lost, or be too unhealthy to leave.
  await talos.etcdLeave(await check.clear(target, signal, risk), { signal }).catch(() =>
    removeMember(talos, { target, etcd, check }, signal, false)
  );
}

/**
 * Finds the etcd member of a machine, if it still has one.
 *
 * @throws CodedError `failedPrecondition` if the member cannot be identified.
 */
export function memberOf(
  members: readonly EtcdMember[],
  { memberId, nodename, addresses, otherMemberIds }: EtcdMembership,
): EtcdMember | undefined {
  const left = members.filter(({ id }) => !otherMemberIds.includes(id));
  const hasAddress = (member: EtcdMember): boolean => isMemberAt(member, addresses);
  const told = memberId === 0n ? undefined : left.find(({ id }) => id === memberId);
  // A member that has not started yet has no name.
  const hasName = ({ hostname }: EtcdMember): boolean => hostname === nodename || hostname === "";
  const found = told ?? left.find((member) => hasName(member) && hasAddress(member));
  if (found !== undefined) return found;
  // An unclaimed member may belong to this machine, unless the machine reported another ID. A
  // leftover learner does not affect the quorum.
  const isUnclear = memberId === 0n
    ? left.some(({ isLearner }) => !isLearner)
    : left.some((member) => member.hostname === nodename || hasAddress(member));
  if (!isUnclear) return undefined;
  const names = left.map(memberName).join(", ");
  throw new BlockedError(
    RemovalReason.RemovalBlocked(
      `Cannot tell which etcd member belongs to the machine: no other machine claims ${names}; ` +
        'remove the right member manually, or run "batuta ctl machine release MACHINE"',
    ),
  );
}
