// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks etcd before a control plane gets a rollout slot (quorum must survive) and before the slot
 * is released (its member must be healthy).
 *
 * @module
 */

import type { CallOptions } from "../../cosi/plan.ts";
import { codeOf } from "../../base/errors.ts";
import type { MachineSlot } from "../../proto/gen/batuta/rollout_pb.ts";
import { EtcdReason } from "../../resources/reasons/etcd.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { EtcdMemberStatus } from "../../talos/etcd_member.ts";
import type { TalosTarget } from "../../talos/target.ts";
import type { EtcdCheck } from "./slot_plan.ts";
import { listUnavailable } from "../etcd/mutex.ts";
import { canSpareOne } from "../etcd/quorum.ts";

/** The etcd calls of the check. */
export type EtcdPort = Pick<TalosApi, "etcdMembers" | "etcdStatus">;

/** A refusal, which replaces the planned slots. */
interface Answer {
  readonly slots: MachineSlot[];
  readonly reason: string;
  readonly reasonCode: string;
}

/** Returns `undefined` to accept the planned slots, or else the previous slots and the reason. */
export async function checkEtcd(
  talos: EtcdPort,
  { kind, machine, isReady = false, peers, slots }: EtcdCheck,
  { signal }: CallOptions,
): Promise<Answer | undefined> {
  const away = [machine, ...listUnavailable(talos), ...slots.map((slot) => slot.machine)];
  const statuses = await Promise.all(peers.map((peer) => findStatus(talos, peer, signal)));
  const healthy = peers.filter((_, index) => isHealthy(statuses[index]));
  const refuse = (reason: string, reasonCode = EtcdReason.WaitingForEtcd.code): Answer => ({
    slots: [...slots],
    reason,
    reasonCode,
  });
  if (kind === "returned") {
    if (healthy.some(({ machineId }) => machineId === machine)) return undefined;
    return refuse(`the etcd member on ${machine} is not healthy yet`);
  }
  if (isReady && statuses.every((status) => status === undefined)) {
    return refuse(`no etcd member is reachable to check the quorum without ${machine}`);
  }
  const [first] = healthy;
  // There is no quorum to lose, and the change may restore it.
  if (first === undefined) return undefined;
  const members = await talos.etcdMembers(first, { signal });
  if (members.some(({ isLearner }) => isLearner)) return refuse("a new member is joining etcd");
  const others = healthy.filter(({ machineId }) => !away.includes(machineId)).length;
  if (canSpareOne(members.length, others)) return undefined;
  return refuse(
    `etcd would lose its quorum without ${machine}: ${others} of its ${members.length} members ` +
      "would be left healthy; bring the others back, or remove them from the cluster",
    EtcdReason.EtcdQuorumAtRisk.code,
  );
}

/** Whether a member runs and sees a leader. */
function isHealthy(status: EtcdMemberStatus | undefined): boolean {
  return status !== undefined && status.leader !== 0n && !status.isLearner &&
    status.errors.length === 0;
}

/** Reads the status of a machine's etcd member; `undefined` if the call fails. */
export async function findStatus(
  talos: Pick<EtcdPort, "etcdStatus">,
  peer: TalosTarget,
  signal: AbortSignal,
): Promise<EtcdMemberStatus | undefined> {
  try {
    return await talos.etcdStatus(peer, { signal });
  } catch (error) {
    if (codeOf(error) === undefined || signal.aborted) throw error;
  }
}
