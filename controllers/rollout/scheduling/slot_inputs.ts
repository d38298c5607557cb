// SPDX-License-Identifier: AGPL-3.0-or-later

/** The resources that the scheduler reads for a machine set. @module */

import { type Rechecking } from "../observer/recheck.ts";
import { RECHECK_SOURCES } from "../observer/recheck.ts";
import { machineLockOf } from "../../safety/guards/slot_state.ts";
import { OTHER_TARGETS } from "../../shared/talos_target.ts";
import {
  type FactsOf,
  type Identified,
  lookup,
  many,
  one,
  parent,
  quiet,
  type ReaderOf,
} from "../../../lib/cosi/inputs.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { HOLDS } from "../../shared/holds.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { type BaselineReader } from "../gate/preflight.ts";
import { SET_UPGRADE_STATES } from "../../shared/rollout_inputs.ts";

/** The inputs of the scheduler. */
export const SLOT_INPUTS = {
  machines: many(ClusterMachine, LABEL_MACHINE_SET),
  statuses: many(ClusterMachineConfigStatus, LABEL_MACHINE_SET),
  upgrades: SET_UPGRADE_STATES,
  kubernetesRollout: parent(KubernetesRollout, LABEL_CLUSTER),
  // These change often, so they trigger no reconcile. A waiting set polls, and the statuses above
  // trigger all other reconciles.
  summaries: quiet(many(ClusterMachineStatus, LABEL_MACHINE_SET)),
  nodes: quiet(many(MachineSetNode, LABEL_MACHINE_SET)),
  cluster: quiet(parent(Cluster, LABEL_CLUSTER)),
  configs: quiet(many(ClusterMachineConfig, LABEL_MACHINE_SET)),
  bootstrap: parent(ClusterBootstrapStatus, LABEL_CLUSTER),
  holds: HOLDS,
  repairs: parent(ClusterRepairStatus, LABEL_CLUSTER),
  disruptions: many(MachineDisruption, LABEL_MACHINE_SET),
  budget: quiet(parent(ClusterDisruptions, LABEL_CLUSTER)),
  stored: one(MachineSetSlots),
  talosUpgrade: quiet(parent(TalosUpgradeStatus, LABEL_CLUSTER)),
  ofCluster: lookup(
    MachineRolloutStatus,
    MachineObservation,
    MachineUpgrade,
    MachineDisruption,
    MachineSet,
    MachineSetSlots,
  ),
  recheck: RECHECK_SOURCES,
  peers: OTHER_TARGETS,
};

/** The values of the inputs. */
export type SlotInputs = FactsOf<typeof SLOT_INPUTS>;

/** Reads the inputs, also those of other sets. */
export type SlotReader = ReaderOf<typeof SLOT_INPUTS>;

/** The dependencies of the scheduler's health checks. */
export type Checking = Rechecking & {
  readonly reader: SlotReader;
  readonly readBaseline: BaselineReader;
};

/** Indexes the resources of machines. */
export function byId<R extends Identified>(resources: readonly R[]): Map<string, R> {
  return new Map(resources.map((each) => [each.metadata.id, each]));
}

/** The resource of one machine. */
export function findById<R extends Identified>(resources: readonly R[], id: string): R | undefined {
  return resources.find(({ metadata }) => metadata.id === id);
}

/** The IDs of the locked machines. */
export function listLocked({ nodes }: Pick<SlotInputs, "nodes">): Set<string> {
  const locked = nodes.filter(({ metadata }) => machineLockOf(metadata) !== undefined);
  return new Set(locked.map(({ metadata }) => metadata.id));
}
