// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the current members of etcd.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { mayBeCorrupt } from "../../../resources/cluster/etcd_database.ts";
import type { EtcdMember, EtcdMemberStatus } from "../../../talos/etcd_member.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { findTarget, type OTHER_TARGETS } from "../../shared/talos_target.ts";
import type { Identified, ReaderOf } from "../../../lib/cosi/inputs.ts";
import { Machine } from "../../../resources/machine/machine.ts";

/** The read-only etcd calls. */
export type SurveyPort = Pick<TalosApi, "etcdMembers" | "etcdStatus">;

/** The members of an etcd cluster that has quorum. */
export interface Survey {
  readonly members: readonly EtcdMember[];
  /** The members that answered and see a leader, with the machine that runs each. */
  readonly alive: ReadonlyMap<bigint, TalosTarget>;
  /** The answers of those members. */
  readonly statuses?: ReadonlyMap<bigint, EtcdMemberStatus>;
  /** Those of them whose data may be corrupt. A full database is no fault of one member. */
  readonly alarmed?: readonly bigint[];
}

/**
 * Reads the etcd status from each machine, and the member list from one voting member.
 *
 * @throws CodedError `unavailable` if no reachable member has quorum.
 */
export async function surveyEtcd(
  talos: SurveyPort,
  targets: readonly TalosTarget[],
  signal: AbortSignal,
): Promise<Survey> {
  let cause: unknown;
  const failed = (error: unknown): undefined => void (cause = error);
  const ask = async (some: readonly TalosTarget[]) =>
    (await Promise.all(some.map(async (target) => {
      const status = await talos.etcdStatus(target, { signal }).catch(failed);
      return status === undefined || status.leader === 0n ? [] : [{ target, ...status }];
    }))).flat();
  let answers = await ask(targets);
  // Read again: the first answers may be stale after the timeout of an unreachable machine.
  if (answers.length < targets.length) answers = await ask(answers.map(({ target }) => target));
  for (const { target } of answers.filter(({ isLearner }) => !isLearner)) {
    const members = await talos.etcdMembers(target, { signal }).catch(failed);
    if (members === undefined || members.length === 0) continue;
    const listed = answers.filter(({ memberId }) => members.some(({ id }) => id === memberId));
    return {
      members,
      alive: new Map(listed.map(({ memberId, target }) => [memberId, target])),
      statuses: new Map(listed.map((status) => [status.memberId, status])),
      alarmed: listed.filter(mayBeCorrupt).map(({ memberId }) => memberId),
    };
  }
  throw new CodedError("unavailable", "No reachable etcd member has a quorum", { cause });
}

/** Like {@linkcode surveyEtcd}, but `undefined` if no reachable member has quorum. */
export function trySurveyEtcd(
  ...request: Parameters<typeof surveyEtcd>
): Promise<Survey | undefined> {
  return surveyEtcd(...request).catch(() => void request[2].throwIfAborted());
}

/** The targets of those machines that are connected. */
export async function listConnected(
  machines: readonly Identified[],
  reader: ReaderOf<{ targets: typeof OTHER_TARGETS }>,
): Promise<TalosTarget[]> {
  const targets: TalosTarget[] = [];
  for (const { metadata } of machines) {
    const machine = await reader.find(Machine, metadata.id);
    if (machine?.spec.connected === true) targets.push(await findTarget(machine, reader));
  }
  return targets;
}

/** A machine with a voting member, through which another member can be removed. */
export function findVoter({ members, alive }: Survey, beside: EtcdMember): TalosTarget | undefined {
  const voter = members.find(({ id, isLearner }) =>
    id !== beside.id && !isLearner && alive.has(id)
  );
  return voter && alive.get(voter.id);
}

/** The ID of a member as talosctl shows it. */
export function memberHex(id: bigint): string {
  return id.toString(16).padStart(16, "0");
}

/** Formats a member's ID and hostname for a message. */
export function memberName({ id, hostname }: EtcdMember): string {
  return `${memberHex(id)} ${JSON.stringify(hostname)}`;
}

/** Whether other members reach a member at one of these addresses. */
export function isMemberAt({ peerUrls }: EtcdMember, addresses: readonly string[]): boolean {
  return peerUrls.some((url) =>
    addresses.includes(URL.parse(url)?.hostname.replace(/^\[|\]$/g, "") ?? "")
  );
}
