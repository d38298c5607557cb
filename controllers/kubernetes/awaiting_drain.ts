// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Derives from the state which Nodes wait for their drain in a rollout that goes on.
 *
 * Their taint leads evicted pods to the nodes that are done, so that the pods move once. It ends
 * when the drain begins, and when the rollout is paused, locked, stopped or undone.
 *
 * @module
 */

import type { Found } from "../../lib/cosi/inputs.ts";
import { instantMs, type ResourceType } from "../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../proto/gen/batuta/upgrade_pb.ts";
import { EtcdRecoveryStatus } from "../../resources/backup/etcd_recovery.ts";
import { isDetaching } from "../../resources/cluster/adoption.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { drainModeOf } from "../../resources/cluster/disruption_budget.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterDrainStatus, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { findHold } from "../../resources/maintenance/hold.ts";
import { SlotWait } from "../../proto/gen/batuta/rollout_pb.ts";
import { machineLockOf } from "../safety/guards/slot_state.ts";
import { listRebootFreeRequests } from "../rollout/scheduling/reboot_free.ts";
import { readMachineSettings } from "../shared/machine_settings.ts";
import { peekHolds } from "../shared/holds.ts";
import { NodeDrain_State as DrainState } from "../../proto/gen/batuta/drain_pb.ts";
import { ClusterSurvey } from "../../resources/risk/cluster_survey.ts";

/** The types whose changes can change the answer, by where they name their cluster. */
export const AWAITING_DRAIN_SOURCES = {
  byId: [Cluster, ClusterDrainStatus, ClusterMaintenance, EtcdRecoveryStatus],
  byLabel: [
    ClusterMachineConfigStatus,
    MachineDisruption,
    MachineSetNode,
    MachineSetSlots,
    MachineUpgrade,
  ],
} as const;

/** The disruptions for which machines queue. */
const QUEUING = [Purpose.UPGRADE, Purpose.CONFIG, Purpose.REBOOT, Purpose.REMOVAL];

/** A rollout that has waited this long for a changed machine counts as stopped, in ms. */
const UNHEALTHY_MS = 5 * 60_000;

function isHeld(state: StateView, id: string, nowMs: number): boolean {
  const cluster = peekResource(state, Cluster, id)?.metadata;
  if (cluster?.phase !== "running" || isDetaching(cluster)) return true;
  const hold = findHold(peekHolds(state, id), "startOperation", { nowMs });
  // The other sets may wait for one whose rollout has stopped.
  return hold !== undefined ||
    listResources(state, MachineSet, { [LABEL_CLUSTER]: id }).some(({ metadata }) =>
      isStopped(peekResource(state, MachineSetSlots, metadata.id), nowMs)
    );
}

function isStopped(slots: Found<typeof MachineSetSlots>, nowMs: number): boolean {
  if (slots === undefined) return false;
  const { metadata: { created, updated = created }, spec: { wait } } = slots;
  return wait === SlotWait.RECOVERY
    ? nowMs - instantMs(updated) > UNHEALTHY_MS
    : wait === SlotWait.STOPPED || wait === SlotWait.BLOCKED;
}

/** The Nodes that get the taint: those that the drain rule names, and those that wait for their drain. */
export function listAvoidedNodes(state: StateView, cluster: string, nowMs: number): Set<string> {
  const { avoidedNodes = [], drains = [] } =
    peekResource(state, ClusterDrainStatus, cluster)?.spec ?? {};
  const hasFailedReplica = drains.some((drain) => drain.state === DrainState.STOPPED);
  // Rook provisions no OSD on a node with any taint, and a node may wait for hours.
  const hasRook = peekResource(state, ClusterSurvey, cluster)?.spec.presets.includes("rook-ceph");
  const waiting = hasFailedReplica || hasRook ? [] : listAwaitingDrain(state, cluster, nowMs);
  return new Set([...avoidedNodes, ...waiting]);
}

/** The names of the Nodes. None waits while the cluster is held, or its rollout has stopped. */
function listAwaitingDrain(state: StateView, cluster: string, nowMs: number): Set<string> {
  const own = <T extends ResourceType>(type: T) =>
    listResources(state, type, { [LABEL_CLUSTER]: cluster });
  if (isHeld(state, cluster, nowMs)) return new Set();
  const upgrades = own(MachineUpgrade);
  if (upgrades.some(({ spec }) => spec.standing === UpgradeState.FAILED || spec.error)) {
    return new Set();
  }

  const purposes = new Map<string, Purpose>();
  const requests = own(ClusterMachineConfigStatus).filter(({ spec }) => spec.slotRequest);
  const configs = requests.flatMap(({ metadata }) =>
    peekResource(state, ClusterMachineConfig, metadata.id) ?? []
  );
  const rebootFree = new Set(listRebootFreeRequests(requests, configs));
  for (const { metadata: { id } } of configs) {
    if (!rebootFree.has(id)) purposes.set(id, Purpose.CONFIG);
  }
  for (const { metadata, spec: { standing } } of upgrades) {
    if (standing === UpgradeState.DUE) {
      purposes.set(metadata.id, Purpose.UPGRADE);
    }
  }
  for (const { metadata: { id }, spec: { step, purpose, hasStarted } } of own(MachineDisruption)) {
    if (step > Step.INSPECT || hasStarted) purposes.delete(id);
    else if (QUEUING.includes(purpose)) purposes.set(id, purpose);
  }

  const names = new Set<string>();
  for (const [id, purpose] of purposes) {
    if (machineLockOf(peekResource(state, MachineSetNode, id)?.metadata)) continue;
    const mode = drainModeOf(readMachineSettings(state, cluster, id));
    if (mode === "none" || mode === "basic" && purpose === Purpose.CONFIG) continue;
    const name = peekResource(state, ClusterMachineIdentity, id)?.spec.nodename;
    if (name) names.add(name);
  }
  return names;
}
