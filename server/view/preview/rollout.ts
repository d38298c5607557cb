// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Describes the rollout of a previewed change for each machine set, with the locks and pauses that
 * would block it.
 *
 * @module
 */

import { etcdFaultOf, isEtcdMember } from "../../../controllers/cluster/etcd_health.ts";
import { canSpareOne } from "../../../controllers/etcd/quorum.ts";
import { clusterLockOf, machineLockOf } from "../../../controllers/rollout/slot_state.ts";
import { refOf, type Resource } from "../../../cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine_status.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set_node.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { LABEL_CLUSTER, LABEL_CONNECTED, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { findMachineHold } from "../../../resources/maintenance/hold.ts";
import { counted, type Effect, type Member, paceOf, type PreviewContext } from "./context.ts";
import { disruptionOf } from "./disruptions.ts";
import type { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";

/** The action that a rollout performs on members. */
export interface RolloutAction {
  /** Builds the sentence, without its ending, from a phrase such as "3 machines of workers". */
  readonly words: (machines: string) => string;
  readonly weight: Weight;
  readonly limitOf?: (set: Resource<typeof MachineSet>) => number;
  /** Set if the action takes the machines down. */
  readonly purpose?: DisruptionPurpose | undefined;
  /** Whether one machine of the set is changed before all the others. */
  readonly hasCanary?: (set: Resource<typeof MachineSet>) => boolean;
}

/** Returns the message of the lock, pause or maintenance window that blocks changes to a member. */
export function whyHeld(
  state: StateView,
  { metadata: { id, labels } }: Member,
  nowMs: number,
): string | undefined {
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const blocker = clusterLockOf(state.peek(refOf(Cluster, cluster))?.metadata) ??
    machineLockOf(state.peek(refOf(MachineSetNode, id))?.metadata) ??
    findMachineHold(peekResource(state, ClusterMaintenance, cluster)?.spec, id, nowMs)?.blocker;
  return blocker?.message;
}

/** One effect for each machine set, control planes first, with its warnings. */
export async function predictRollout(
  context: PreviewContext,
  members: readonly Member[],
  { words, weight, limitOf, hasCanary, purpose }: RolloutAction,
): Promise<Effect[]> {
  const { after, nowMs } = context;
  const ordered = members.toSorted((a, b) =>
    Number(isControlPlane(b.metadata)) - Number(isControlPlane(a.metadata))
  );
  const predicted: Effect[] = [];
  for (
    const [name, own] of Map.groupBy(
      ordered,
      ({ metadata }) => metadata.labels[LABEL_MACHINE_SET] ?? "",
    )
  ) {
    const set = peekResource(after, MachineSet, name);
    if (set === undefined) continue;
    const ref = refOf(Cluster, set.metadata.labels[LABEL_CLUSTER] ?? "");
    const machines = own.map(({ metadata }) => metadata.id);
    const disruption = purpose && limitOf && disruptionOf(after, set, purpose, limitOf(set));
    const limit = disruption ? disruption.atOnce : limitOf?.(set);
    const pace = hasCanary?.(set) && own.length > 1 && limit === Infinity
      ? ", one first and then the others at once"
      : limit && paceOf(limit, own);
    predicted.push({
      ref,
      weight,
      machines,
      text: `${words(`${counted(own)} of ${name}`)}${pace || ""}.`,
      ...disruption ? { disruption } : {},
    });
    const reasons: (string | undefined)[] = [];
    for (const member of own) {
      await context.pause();
      const labels = after.peek(refOf(ClusterMachineStatus, member.metadata.id))?.metadata.labels ??
        {};
      reasons.push(
        whyHeld(after, member, nowMs) ?? (LABEL_CONNECTED in labels ? undefined : "not connected"),
      );
    }
    for (const [reason, held] of Map.groupBy(machines, (_, at) => reasons[at])) {
      if (reason) {
        predicted.push({
          ref,
          machines: held,
          text: `${counted(held)} of ${name} will wait: ${reason}.`,
        });
      }
    }
    const text = weight === Weight.REBOOTS && isControlPlane(set.metadata) &&
      quorumWarning(after, name);
    if (text) predicted.push({ ref, text });
  }
  return predicted;
}

function quorumWarning(state: StateView, set: string): string | undefined {
  const members = listResources(state, ClusterMachineStatus, { [LABEL_MACHINE_SET]: set }).filter(
    isEtcdMember,
  );
  const healthy = members.filter((member) => etcdFaultOf(member) === "").length;
  if (!canSpareOne(members.length, healthy - 1)) {
    return `etcd has ${healthy} of ${members.length} members healthy: no healthy control plane reboots until etcd can keep its quorum without it.`;
  }
  if (members.length === 0 || members.length > 2) return undefined;
  return `etcd has only ${
    counted(members, "member")
  }: the Kubernetes API is unavailable while a control plane reboots.`;
}
