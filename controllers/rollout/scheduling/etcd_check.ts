// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks etcd before a control plane gets a rollout slot (quorum must survive) and before the slot
 * is released (its member must be healthy).
 *
 * @module
 */

import type { CallOptions } from "../../../lib/cosi/plan.ts";
import { type MachineSlot, SlotWait } from "../../../proto/gen/batuta/rollout_pb.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { EtcdCheck } from "./slot_plan.ts";
import { listAbsences, listUnavailable } from "../../safety/etcd/mutex.ts";
import { trySurveyEtcd } from "../../safety/etcd/survey.ts";
import { findQuorumRisk } from "../../safety/etcd/quorum.ts";

/** The etcd calls of the check. */
export type EtcdPort = Pick<TalosApi, "etcdMembers" | "etcdStatus">;

/** A refusal, which replaces the planned slots. */
interface Answer {
  readonly slots: MachineSlot[];
  readonly reason: string;
  readonly reasonCode: string;
  readonly wait: SlotWait;
}

/** Returns `undefined` to accept the planned slots, or else the previous slots and the reason. */
export async function checkEtcd(
  talos: EtcdPort,
  { kind, machine, isReady = false, peers, slots }: EtcdCheck,
  { signal }: CallOptions,
): Promise<Answer | undefined> {
  const away = [...listUnavailable(talos), ...slots.map((slot) => slot.machine)];
  const survey = await trySurveyEtcd(talos, peers, signal);
  const isBack = survey?.members.some(({ id, isLearner }) =>
    survey.alive.get(id)?.machineId === machine && !isLearner && !survey.alarmed?.includes(id)
  );
  // A slot only schedules. Before a reboot, the final check needs proof that the member is down.
  const isBlocked = listAbsences(talos).some((each) =>
    each.machine === machine && each.isDefragmenting
  );
  const refusal = isBlocked
    ? EtcdReason.WaitingForEtcd(`the etcd member on ${machine} is being defragmented`)
    : kind === "leaves"
    ? findQuorumRisk(survey, { reboots: machine, isEtcdDown: !isReady }, away)
    : isBack
    ? undefined
    : EtcdReason.WaitingForEtcd(`the etcd member on ${machine} is not healthy yet`);
  if (refusal === undefined) return undefined;
  const wait = refusal.severity === "progress" ? SlotWait.NONE : SlotWait.BLOCKED;
  return { slots: [...slots], wait, reason: refusal.message, reasonCode: refusal.code };
}
