// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reports whether the control planes of a cluster are connected and are healthy etcd members.
 *
 * @module
 */

import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { type FactsOf, many, one } from "../../lib/cosi/inputs.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import type { Resource, SpecOf } from "../../lib/cosi/resource.ts";
import {
  ConditionType,
  ControlPlaneStatusSpec_Condition_Severity as Severity,
  ControlPlaneStatusSpec_Condition_Status as Status,
} from "../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ControlPlaneStatus, EtcdRoster } from "../../resources/cluster/control_plane.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import {
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { describeOrphanedMembers } from "../safety/etcd/audit_plan.ts";
import { etcdFaultOf } from "../safety/etcd/etcd_health.ts";
import { listed } from "../shared/listed.ts";
import { isQuorum } from "../safety/etcd/quorum.ts";

const INPUTS = {
  machines: many(ClusterMachineStatus, LABEL_MACHINE_SET),
  roster: one(EtcdRoster),
};

/** The inputs of the status: the control plane machines and the etcd members. */
export type ControlPlaneFacts = FactsOf<typeof INPUTS>;

export function controlPlaneStatusController(): Controller {
  return defineController({
    name: "cluster.ControlPlaneStatusController",
    primary: MachineSet,
    inputs: INPUTS,
    output: ControlPlaneStatus,
    plan: planControlPlaneStatus,
  });
}

/** Derives the conditions; machine sets of workers have none. */
export function planControlPlaneStatus(
  set: Resource<typeof MachineSet>,
  { machines, roster }: ControlPlaneFacts,
): Plan<typeof ControlPlaneStatus> {
  if (!(LABEL_CONTROL_PLANE_ROLE in set.metadata.labels)) {
    return { kind: "destroy", reason: "the machine set is no control plane" };
  }
  const isConnected = ({ metadata }: Resource<typeof ClusterMachineStatus>): boolean =>
    LABEL_CONNECTED in metadata.labels;
  return {
    kind: "write",
    labels: set.metadata.labels,
    spec: {
      conditions: [
        etcdCondition(machines, roster?.spec.members ?? []),
        condition(
          ConditionType.WireguardConnection,
          machines,
          (machine) => isConnected(machine) ? "" : "not connected",
        ),
      ],
    },
  };
}

/** The severity depends on the quorum of all voting members, including those without a machine. */
function etcdCondition(
  machines: ControlPlaneFacts["machines"],
  members: SpecOf<typeof EtcdRoster>["members"],
) {
  const learners = new Set(
    members.filter(({ isLearner }) => isLearner).map(({ machine }) => machine),
  );
  const ofMachines = condition(
    ConditionType.Etcd,
    machines,
    (machine) =>
      learners.has(machine.metadata.id) ? "a learner without a vote" : etcdFaultOf(machine),
  );
  const reason = [ofMachines.reason, describeOrphanedMembers(members)].filter(Boolean).join("; ");
  if (reason === "" || members.length === 0) return ofMachines;
  const healthy = new Set(
    machines.filter((each) => etcdFaultOf(each) === "").map(({ metadata }) => metadata.id),
  );
  const voters = members.filter(({ isLearner }) => !isLearner);
  const votes = voters.filter((member) => member.reason === "" && healthy.has(member.machine));
  const severity = isQuorum(votes.length, voters.length) ? Severity.Warning : Severity.Error;
  return { ...ofMachines, reason, status: Status.NotReady, severity };
}

/** Builds a condition that groups the machines by their fault. */
function condition(
  type: ConditionType,
  machines: readonly Resource<typeof ClusterMachineStatus>[],
  faultOf: (machine: Resource<typeof ClusterMachineStatus>) => string,
) {
  if (machines.length === 0) {
    const reason = "the control plane has no machines";
    return { type, reason, status: Status.NotReady, severity: Severity.Error };
  }
  const faulty = Map.groupBy(machines, faultOf);
  faulty.delete("");
  if (faulty.size === 0) {
    return { type, reason: "", status: Status.Ready, severity: Severity.Info };
  }
  // etcd stays available while a majority of its members is healthy.
  const count = [...faulty.values()].flat().length;
  const severity = isQuorum(machines.length - count, machines.length)
    ? Severity.Warning
    : Severity.Error;
  const reason = [...faulty].map(([fault, some]) => `${fault}: ${listed(some)}`).join("; ");
  return { type, reason, status: Status.NotReady, severity };
}
