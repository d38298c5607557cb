// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Takes the member of a machine out of etcd.
 *
 * etcd itself refuses what would cost its quorum. What it cannot know is whose a member is: one is
 * removed only when the machine told it by its ID, or when both its name and its address are the
 * machine's; and never one that a machine that stays has told.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import type { EtcdMember, TalosApi } from "../../talos/api.ts";
import type { EtcdMembership, LeaveEtcd } from "./removal_facts.ts";

/** The calls that are made here. */
export type EtcdPort = Pick<TalosApi, "etcdLeave" | "etcdMembers" | "etcdRemoveMember">;

/** Has the machine leave by itself, or takes it out through a control plane that stays. */
export async function leaveEtcd(
  talos: EtcdPort,
  { target, etcd }: LeaveEtcd,
  signal: AbortSignal,
): Promise<void> {
  const failures: unknown[] = [];
  if (target !== undefined) {
    try {
      return await talos.etcdLeave(target, { signal });
    } catch (error) {
      // It has left by a call whose answer was lost, or its etcd is too sick to leave.
      failures.push(error);
    }
  }
  for (const peer of etcd.peers) {
    // One that is new in the cluster knows no members; the next one may.
    const members = await talos.etcdMembers(peer, { signal })
      .catch((error) => void failures.push(error));
    if (members === undefined) continue;
    const member = memberOf(members, etcd);
    try {
      if (member !== undefined) await talos.etcdRemoveMember(peer, member.id, { signal });
      return;
    } catch (error) {
      failures.push(error);
    }
  }
  throw new CodedError(
    "unavailable",
    "Cannot take the machine's member out of etcd (if that lasts, bring the other control " +
      'planes back, or let it go as it is with "batuta ctl machine release")',
    // What the last one said: a control plane that stays, where there is one.
    { cause: failures.at(-1) },
  );
}

/**
 * The member that a machine still has, or none.
 *
 * @throws CodedError `failedPrecondition` where nobody can tell.
 */
export function memberOf(
  members: readonly EtcdMember[],
  { memberId, nodename, addresses, otherMemberIds }: EtcdMembership,
): EtcdMember | undefined {
  const left = members.filter(({ id }) => !otherMemberIds.includes(id));
  const hasAddress = ({ peerUrls }: EtcdMember): boolean =>
    peerUrls.some((url) => addresses.includes(hostOf(url)));
  const told = memberId === 0n ? undefined : left.find(({ id }) => id === memberId);
  // One that has not started yet has no name.
  const hasName = ({ hostname }: EtcdMember): boolean => hostname === nodename || hostname === "";
  const found = told ?? left.find((member) => hasName(member) && hasAddress(member));
  if (found !== undefined) return found;
  // A member that is neither the machine's nor anybody else's may be its, unless it told another.
  const isUnclear = memberId === 0n
    ? left.length > 0
    : left.some((member) => member.hostname === nodename || hasAddress(member));
  if (!isUnclear) return undefined;
  const names = left.map(({ id, hostname }) => `${id.toString(16)} "${hostname}"`).join(", ");
  throw new CodedError(
    "failedPrecondition",
    `Cannot tell which member of etcd is the machine's: ${names} may be, and no other machine has ` +
      'told to have it; remove it by hand if it is, or run "batuta ctl machine release"',
  );
}

/** The host of a URL such as `https://[fd00::1]:2380`, without brackets. */
function hostOf(url: string): string {
  return URL.canParse(url) ? new URL(url).hostname.replace(/^\[|\]$/g, "") : "";
}
