// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Matches etcd members to machines, and decides which orphaned member to remove.
 *
 * A removal needs two proofs. In the state, the member's machine was removed from the cluster, or
 * every control plane is known to run another member. In etcd, a quorum exists without the member,
 * and no reachable machine runs it. Both must stay true for a minimum time.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Write } from "../../../lib/cosi/plan.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import {
  type EtcdRosterMember,
  EtcdRosterMemberSchema,
} from "../../../proto/gen/batuta/membership_pb.ts";
import type { EtcdRoster } from "../../../resources/cluster/control_plane.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import type { EtcdMember } from "../../../talos/etcd_member.ts";
import { isMemberAt, memberHex, type Survey } from "./survey.ts";
import { findQuorumRisk } from "./quorum.ts";
import { JOINING_MS, PROOF_MS } from "../timers.ts";
import { lostPeerAddresses } from "./peer_addresses.ts";
import type { RestoredNames } from "../../../proto/gen/batuta/durability_pb.ts";
import { isUnknownSinceRestore } from "../../../resources/backup/restore_check.ts";

/** A control plane of the cluster, including one that is being removed. */
export interface AuditedMachine {
  readonly id: string;
  /** When the machine was added to the cluster. */
  readonly sinceMs: number;
  readonly isConnected: boolean;
  /** It has just answered that its etcd has no data and has not started. Read only beside a learner. */
  readonly lacksMember: boolean;
  /** The last reported member ID, name and addresses; 0 or empty if never reported. */
  readonly memberId: bigint;
  readonly nodename: string;
  readonly addresses: readonly string[];
}

/** The inputs of an audit. */
export interface AuditFacts {
  readonly machines: readonly AuditedMachine[];
  /** The members of etcd, or the error that prevented reading them. */
  readonly survey: Survey | string;
  readonly current: Resource<typeof EtcdRoster> | undefined;
  /** Why the cluster must not be changed: a lock, a restore or a pause. */
  readonly lock: string | undefined;
  /** Set during the check after a restore of the server. */
  readonly restored?: RestoredNames | undefined;
  readonly nowMs: number;
}

/** The requeue intervals, in ms. A change of a control plane triggers an audit at once. */
const REQUEUE_MS = { well: 10 * 60_000, silent: 60_000, unclear: 15_000 };

/** How many IDs of removed members are stored. */
const REMOVED = 16;

/** Records the machine of each etcd member, and removes a member that provably has no machine. */
export function planAudit(facts: AuditFacts): Write<typeof EtcdRoster, EtcdMember> {
  const { survey, current, machines, nowMs } = facts;
  const { members: known = [], removed = [] } = current?.spec ?? {};
  if (typeof survey === "string") {
    // Keep the known owner of each member while etcd is unreachable.
    const told = machines.filter(({ memberId }) => memberId !== 0n).map((machine) => ({
      ...known.find(({ id }) => id === memberHex(machine.memberId)),
      id: memberHex(machine.memberId),
      ...ownedBy(machine),
    }));
    const others = known.filter(({ id }) => told.every((each) => each.id !== id));
    const members = [...told, ...others].map(({ straySince: _, $typeName: __, ...entry }) => entry);
    return {
      kind: "write",
      spec: { members, removed, error: survey },
      waiting: EtcdReason.EtcdMembersUnknown(survey),
      retryAfterMs: REQUEUE_MS.silent,
    };
  }
  const entries = new Map(survey.members.map((member) => [member, entryOf(member, survey, facts)]));
  const [due] =
    [...entries].find(([, { machine, straySince }]) =>
      straySince !== undefined && nowMs - instantMs(straySince) >= proofMsOf(machine)
    ) ?? [];
  if (due !== undefined) entries.delete(due);
  const members = [...entries.values()];
  const waiting = describeOrphanedMembers(members);
  const isHealthy = waiting === "" && members.every(({ isLearner }) => !isLearner);
  // Talos is about to store the new address in etcd.
  const hasMoved = members.some(({ machine, peerUrls }) =>
    lostPeerAddresses(peerUrls, machines.find(({ id }) => id === machine)?.addresses ?? []).length >
      0
  );
  return {
    kind: "write",
    spec: {
      members,
      removed: due === undefined ? removed : [...removed, memberHex(due.id)].slice(-REMOVED),
    },
    ...(due === undefined ? {} : { action: due }),
    ...(waiting === "" ? {} : { waiting: EtcdReason.EtcdMemberWithoutMachine(waiting) }),
    retryAfterMs: !isHealthy ? REQUEUE_MS.unclear : hasMoved ? REQUEUE_MS.silent : REQUEUE_MS.well,
  };
}

/** Describes the members that have no machine; empty if there are none. */
export function describeOrphanedMembers(members: readonly EtcdRosterMember[]): string {
  return members.filter(({ reason }) => reason !== "")
    .map(({ id, hostname, isLearner, reason }) =>
      `${isLearner ? "learner" : "member"} ${id} ${
        JSON.stringify(hostname)
      } of etcd has no machine: ${reason}`
    )
    .join("; ");
}

function proofMsOf(machine: string): number {
  return machine === "" ? PROOF_MS.unknown : PROOF_MS.ofRemoved;
}

function ownedBy({ id, sinceMs }: AuditedMachine) {
  return { machine: id, machineSince: timestampFromMs(sinceMs) };
}

function entryOf(
  member: EtcdMember,
  survey: Survey,
  { machines, current, lock, restored, nowMs }: AuditFacts,
): EtcdRosterMember {
  const { hostname, isLearner } = member;
  const [id, peerUrls] = [memberHex(member.id), [...member.peerUrls]];
  const entry = create(EtcdRosterMemberSchema, { id, hostname, isLearner, peerUrls });
  const owner = machines.find(({ id }) => id === survey.alive.get(member.id)?.machineId) ??
    machines.find(({ memberId }) => memberId === member.id);
  if (owner !== undefined) return { ...entry, ...ownedBy(owner) };
  const before = current?.spec.members.find(({ id }) => id === entry.id);
  if (before?.machineSince !== undefined) {
    entry.machine = before.machine;
    entry.machineSince = before.machineSince;
  }
  if (entry.machine === "" && mayBeJoining(member, survey, machines)) return entry;
  const blocker = whyNotProven(member, entry, machines) ??
    (isUnknownSinceRestore(restored, id)
      ? "its machine may have joined after the server's backup"
      : undefined) ??
    findQuorumRisk(survey, { removes: member })?.message ??
    lock;
  if (blocker !== undefined) return { ...entry, reason: `it is not removed, because ${blocker}` };
  // A later time was stored before the clock was set back.
  const straySince = before?.straySince !== undefined && instantMs(before.straySince) <= nowMs
    ? before.straySince
    : timestampFromMs(nowMs);
  const isJoining = isLearner && nowMs - instantMs(straySince) < JOINING_MS &&
    machines.some(({ isConnected, memberId }) => isConnected && memberId === 0n);
  if (isJoining) return { ...entry, straySince };
  return {
    ...entry,
    straySince,
    reason: `it is removed if it has no machine for ${proofMsOf(entry.machine) / 1000} s`,
  };
}

/** A learner that is cut off from the other members cannot report its ID, and joins afterwards. */
function mayBeJoining(
  member: EtcdMember,
  { alive }: Survey,
  machines: readonly AuditedMachine[],
): boolean {
  const running = new Set(alive.values().map(({ machineId }) => machineId));
  return member.isLearner &&
    machines.some((machine) =>
      machine.isConnected && !machine.lacksMember && !running.has(machine.id) &&
      (machine.memberId === 0n || isNamesake(member, machine))
    );
}

function isNamesake(member: EtcdMember, { nodename, addresses }: AuditedMachine): boolean {
  return isMemberAt(member, addresses) || nodename !== "" && nodename === member.hostname;
}

/** Why a member that no machine reports may still belong to a machine. */
function whyNotProven(
  member: EtcdMember,
  { machine, machineSince }: EtcdRosterMember,
  machines: readonly AuditedMachine[],
): string | undefined {
  if (machine !== "") {
    const isThere = machines.some(({ id, sinceMs }) =>
      id === machine && sinceMs === instantMs(machineSince)
    );
    return isThere ? `it belonged to ${machine}, which is still in the cluster` : undefined;
  }
  const namesake = machines.find((each) => isNamesake(member, each));
  // A learner left from before the machine was wiped has no vote and blocks every new member.
  if (member.isLearner && namesake?.isConnected) return undefined;
  if (namesake !== undefined) return `it has the name or the address of ${namesake.id}`;
  const unknown = machines.find(({ memberId, addresses }) =>
    memberId === 0n && addresses.length === 0
  );
  return unknown &&
    `it may belong to ${unknown.id}, which has reported neither a member ID nor an address`;
}
