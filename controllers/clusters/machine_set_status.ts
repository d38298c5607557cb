// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes the MachineSetStatus, and deletes the set's MachineSetNodes when the set is deleted.
 * A set is not ready while a machine awaits the health gate, so clients of the Omni API wait too.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { type FactsOf, many, one, parent, siblings } from "../../lib/cosi/inputs.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { MachineSetPhase } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  MachineSetAllocation,
  MachineSetSlots,
  MachineSetStatus,
} from "../../resources/cluster/machine_set_statuses.ts";
import {
  ClusterMachineConfigStatus,
  MachinePendingUpdate,
} from "../../resources/config/machine_config.ts";
import {
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_NODE_NAME,
} from "../../resources/labels.ts";
import { isPending } from "../../resources/machine/machine_upgrade.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { awaitingGate } from "../safety/guards/awaiting_gate.ts";
import { machineLockOf } from "../safety/guards/slot_state.ts";
import { allocationOf, countedNodes, sizeOf } from "../../resources/cluster/set_allocation.ts";
import { listed } from "../shared/listed.ts";
import type { TeardownPort } from "../shared/teardown_port.ts";
import { staysInCluster } from "../../resources/cluster/member_state.ts";
import { findHold } from "../../resources/maintenance/hold.ts";
import { SET_UPGRADE_STATES } from "../shared/rollout_inputs.ts";

const INPUTS = {
  nodes: many(MachineSetNode, LABEL_MACHINE_SET),
  /** All machines of the cluster, because hostnames must be unique in the cluster. */
  clusterMachines: siblings(ClusterMachineStatus, LABEL_CLUSTER),
  applied: many(ClusterMachineConfigStatus, LABEL_MACHINE_SET),
  pending: many(MachinePendingUpdate, LABEL_MACHINE_SET),
  upgrades: SET_UPGRADE_STATES,
  cluster: parent(Cluster, LABEL_CLUSTER),
  allocation: one(MachineSetAllocation),
  slots: one(MachineSetSlots),
};

/** The inputs of the status, besides the machine set. */
export type MachineSetFacts =
  & ReturnType<typeof membersOf>
  & Partial<Pick<FactsOf<typeof INPUTS>, "allocation" | "applied">>;

/** The action that deletes MachineSetNodes. */
export interface TearDownNodes {
  readonly ids: readonly string[];
}

/** Creates the controller. The nodes of a set are deleted before the set. */
export function machineSetStatusController(
  { teardown }: { readonly teardown: TeardownPort },
): Controller {
  return defineController({
    name: "cluster.MachineSetStatusController",
    primary: MachineSet,
    inputs: INPUTS,
    output: MachineSetStatus,
    plansTeardown: true,
    plan: (set, facts) => planMachineSetStatus(set, { ...facts, ...membersOf(set, facts) }),
    act: (_set, { ids }, { signal }) => teardown.tearDown(MachineSetNode, ids, { signal }),
  });
}

function membersOf(
  { metadata: { id } }: Resource<typeof MachineSet>,
  { nodes, clusterMachines, pending, upgrades, cluster, slots, applied }: FactsOf<typeof INPUTS>,
) {
  const isClusterLocked = findHold({ cluster: cluster?.metadata }, "modify") !== undefined;
  const locked = new Set(
    nodes.filter(({ metadata }) => isClusterLocked || machineLockOf(metadata) !== undefined)
      .map(({ metadata }) => metadata.id),
  );
  // Machines with a pending change that a machine lock or a cluster lock blocks.
  const lockedUpdates: ReadonlySet<string> = new Set(
    pending.map(({ metadata }) => metadata.id).filter((id) => locked.has(id)),
  );
  const machines: typeof clusterMachines = clusterMachines.filter(({ metadata }) =>
    metadata.labels[LABEL_MACHINE_SET] === id
  );
  const isUpgrading = upgrades.some(({ spec }) => isPending(spec, cluster?.spec.talosVersion));
  const isGated = awaitingGate(slots ? [slots] : [], applied).some((id) => !locked.has(id));
  return {
    nodes,
    machines,
    clusterMachines,
    lockedUpdates,
    ...(isUpgrading && { isUpgrading }),
    ...(isGated && { isGated }),
  };
}

/** Derives the status, and the nodes to delete if the set is being deleted. */
export function planMachineSetStatus(
  set: Resource<typeof MachineSet>,
  { nodes, machines, clusterMachines, lockedUpdates, allocation, isUpgrading, isGated, applied }:
    MachineSetFacts,
): Plan<typeof MachineSetStatus, TearDownNodes> {
  const requested = nodes.filter(({ metadata }) => metadata.phase === "running");
  const wanted = wantedOf(set, requested.length);
  const spec = {
    configHash: hashOf(applied),
    lockedUpdates: lockedUpdates.size,
    machines: {
      total: machines.length,
      healthy: machines.filter(({ spec }) => spec.ready).length,
      connected: machines.filter(({ metadata }) => LABEL_CONNECTED in metadata.labels).length,
      requested: wanted,
    },
    ...(set.spec.machineAllocation === undefined
      ? {}
      : { machineAllocation: set.spec.machineAllocation }),
  };
  const { labels } = set.metadata;
  // The allocation controller first removes the owner of a node that has one.
  const ofUsers = requested.filter(({ metadata }) => metadata.owner === "");
  if (set.metadata.phase === "tearingDown") {
    if (nodes.length === 0) return { kind: "destroy", reason: "the machine set has no nodes left" };
    return {
      kind: "write",
      labels,
      spec: { ...spec, phase: MachineSetPhase.Destroying, ready: false },
      waiting: ClusterReason.DeletingDependents(`machines ${listed(nodes)}`),
      ...(ofUsers.length === 0
        ? {}
        : { action: { ids: ofUsers.map(({ metadata }) => metadata.id) } }),
    };
  }
  const duplicates = sameNames(machines, clusterMachines);
  const error = [...duplicates, ...configErrors(machines)].join("; ");
  const reasonOf = duplicates.length > 0
    ? ClusterReason.DuplicateHostname
    : ClusterReason.MachineSetConfigErrors;
  // A worker set may be empty. An empty control plane set is still scaling up.
  const isEmpty = requested.length === 0 && LABEL_CONTROL_PLANE_ROLE in labels;
  const isLacking = (allocation?.spec.missing ?? 1) > 0;
  const isGrowing = isEmpty && machines.length === 0 || sizeOf(set) === Infinity && isLacking ||
    requested.length < wanted ||
    countedNodes(nodes.map(({ metadata }) => metadata)).length < requested.length;
  const phase = isGrowing
    ? MachineSetPhase.ScalingUp
    : nodes.length > wanted
    ? MachineSetPhase.ScalingDown
    : phaseOf(wanted, machines, error !== "", lockedUpdates, { isUpgrading, isGated });
  const shortage = isLacking ? allocation?.spec.reason ?? "" : "";
  const ready = phase === MachineSetPhase.Running && spec.machines.healthy === requested.length;
  return {
    kind: "write",
    labels,
    spec: { ...spec, phase, ready, error: error || shortage },
    ...(error === "" ? {} : { waiting: reasonOf(error) }),
  };
}

/** A hash over the applied configurations of all machines; empty before the first is applied. */
function hashOf(applied: MachineSetFacts["applied"] = []): string {
  const hashes = applied.flatMap(({ spec }) => spec.clusterMachineConfigSha256 || []).sort();
  return hashes.length === 0 ? "" : createHash("sha256").update(hashes.join()).digest("hex");
}

/**
 * The desired size, even if the class has too few machines. For other sets, the number of nodes.
 */
function wantedOf(set: Resource<typeof MachineSet>, nodes: number): number {
  const size = sizeOf(set);
  return set.metadata.phase === "running" && allocationOf(set) !== undefined && size !== Infinity
    ? size
    : nodes;
}

function phaseOf(
  requested: number,
  machines: readonly Resource<typeof ClusterMachineStatus>[],
  hasError: boolean,
  lockedUpdates: ReadonlySet<string>,
  { isUpgrading, isGated }: Record<"isUpgrading" | "isGated", boolean | undefined>,
): MachineSetPhase {
  const present = machines.filter(staysInCluster);
  if (present.length < requested) return MachineSetPhase.ScalingUp;
  if (present.length < machines.length || present.length > requested) {
    return MachineSetPhase.ScalingDown;
  }
  if (hasError) return MachineSetPhase.Failed;
  // Only a machine that has never been ready means scaling up. The others are rebooting or
  // unhealthy.
  if (present.some(({ metadata }) => !(ANNOTATION_WAS_READY in metadata.annotations))) {
    return MachineSetPhase.ScalingUp;
  }
  if (isUpgrading) return MachineSetPhase.Upgrading;
  if (isGated) return MachineSetPhase.Reconfiguring;
  // A locked machine counts as up to date.
  return present.every(({ metadata, spec }) =>
      spec.configUpToDate || lockedUpdates.has(metadata.id)
    )
    ? MachineSetPhase.Running
    : MachineSetPhase.Reconfiguring;
}

/** The configuration errors of the machines, grouped by message. */
function configErrors(machines: readonly Resource<typeof ClusterMachineStatus>[]): string[] {
  const refused = machines.filter(staysInCluster).filter(({ spec }) => spec.lastConfigError !== "");
  return [...Map.groupBy(refused, ({ spec }) => spec.lastConfigError)]
    .map(([error, some]) => `${listed(some)}: ${error}`);
}

/** Finds duplicate hostnames. Kubernetes can register only one Node for each name. */
function sameNames(
  machines: readonly Resource<typeof ClusterMachineStatus>[],
  clusterMachines: readonly Resource<typeof ClusterMachineStatus>[],
): string[] {
  const present = clusterMachines.filter(staysInCluster);
  const ours = new Set(machines.map(({ metadata }) => metadata.id));
  return [...Map.groupBy(present, nameOf)]
    .filter(([name, some]) =>
      name !== "" && some.length > 1 && some.some(({ metadata }) => ours.has(metadata.id))
    )
    .map(([name, some]) =>
      `${some.length} machines are named "${name}" and only one of them can be a node: ` +
      `${listed(some)}: give each a host name of its own, by a patch for the machine`
    );
}

/** The hostname from the machine's configuration, or else its current node name. */
function nameOf({ metadata, spec }: Resource<typeof ClusterMachineStatus>): string {
  return (spec.hostname ?? metadata.labels[LABEL_NODE_NAME] ?? "").toLowerCase();
}
