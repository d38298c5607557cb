// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides when a new control plane may get its configuration, with which it joins etcd. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  type ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import type { SlotState } from "../../safety/guards/slot_state.ts";
import { JOIN_TIMEOUT_MS } from "../../safety/timers.ts";

type Status = Resource<typeof ClusterMachineConfigStatus>;

const INPUTS = { sources: lookup(ClusterMachineConfigStatus, ClusterMachineIdentity) };

/** Lets a `gather` call {@linkcode findEtcdJoinWait}. */
export const ETCD_JOIN_SOURCES = INPUTS.sources;

/** Reads nothing unless the machine is a control plane without a configuration. */
export async function findEtcdJoinWait(
  { metadata: { id, labels } }: Resource<typeof ClusterMachine>,
  { current, slotState }: { readonly current: Status | undefined; readonly slotState: SlotState },
  reader: ReaderOf<typeof INPUTS>,
  nowMs: number,
): Promise<Reason | undefined> {
  if (!(LABEL_CONTROL_PLANE_ROLE in labels) || current?.spec.clusterMachineConfigSha256) {
    return undefined;
  }
  const query = {
    labels: { [LABEL_CLUSTER]: labels[LABEL_CLUSTER] ?? "", [LABEL_CONTROL_PLANE_ROLE]: "" },
  };
  const statuses = await reader.list(ClusterMachineConfigStatus, query);
  const members = (await reader.list(ClusterMachineIdentity, query))
    .filter(({ spec }) => spec.etcdMemberId !== 0n).map(({ metadata }) => metadata.id);
  return whyEtcdIsBusy(slotState, statuses, members) ?? whyNotJoining(id, statuses, members, nowMs);
}

/**
 * etcd accepts no new member while another is unavailable, and the new one would get the change that
 * may have broken another. But one of two members waits with its reboot for the third (`quorum.ts`),
 * which therefore must not wait for its slot, nor for its fix.
 */
export function whyEtcdIsBusy(
  { joinsEtcd, others, blocker, isSetStopped }: Pick<
    SlotState,
    "joinsEtcd" | "others" | "blocker" | "isSetStopped"
  >,
  statuses: readonly Status[],
  members: readonly string[],
): Reason | undefined {
  if (!joinsEtcd) return undefined;
  const voters = statuses.filter(({ metadata, spec }) =>
    members.includes(metadata.id) && (spec.removal?.step ?? RemovalStep.NONE) <= RemovalStep.ETCD
  );
  if (others.length > 0 && voters.length !== 2) {
    return EtcdReason.WaitingForEtcd(
      `etcd takes no new member while ${others.join(", ")} is changing`,
    );
  }
  const isAwaited = voters.length === 2 && voters.some(({ spec }) => spec.applyingSha256 !== "");
  return !isAwaited && isSetStopped ? blocker : undefined;
}

/**
 * etcd accepts one learner at a time, and etcd 3.7 keeps dialing every member that it has refused.
 * So one control plane joins at a time, besides the one that bootstraps etcd. A machine's status is
 * written before its first configuration is applied, which orders machines that start together.
 *
 * @param members The control planes that have reported a healthy etcd member.
 */
export function whyNotJoining(
  id: string,
  statuses: readonly Status[],
  members: readonly string[],
  nowMs: number,
): Reason | undefined {
  const queue = statuses.toSorted(({ metadata: a }, { metadata: b }) =>
    instantMs(a.created) - instantMs(b.created) || (a.created?.nanos ?? 0) - (b.created?.nanos ?? 0)
  );
  const own = queue.findIndex(({ metadata }) => metadata.id === id);
  const joining = queue.filter(({ metadata, spec }, index) => {
    const { created, updated } = metadata;
    const isAhead = spec.clusterMachineConfigSha256 !== "" ||
      (own < 0 || index < own) && spec.applyingSha256 !== "";
    return isAhead && index !== own && !members.includes(metadata.id) &&
      spec.lastConfigError === "" && spec.removal === undefined &&
      nowMs - instantMs(updated ?? created) < JOIN_TIMEOUT_MS;
  });
  return joining.length < (members.length === 0 ? 2 : 1)
    ? undefined
    : EtcdReason.WaitingForEtcdJoin(joining.map(({ metadata }) => metadata.id).join(", "));
}
