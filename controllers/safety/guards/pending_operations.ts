// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the operations that want a machine down, from the intent that each has stored. Any new
 * operation that takes machines down must be added here, and must pass `final_check.ts`.
 *
 * @module
 */

import { derived, type FactsOf, one, parent, quiet } from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  type MachineDisruptionSpec,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode, NodeForceDestroyRequest } from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { NodeMetadataStatus } from "../../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import {
  ClusterRepairStatus,
  REPAIR_PURPOSE,
} from "../../../resources/maintenance/cluster_repair_status.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { SET_SLOTS } from "./slot_state.ts";
import { BOOT } from "../../shared/talos_target.ts";
import {
  isInPlaceChange,
  isNodeChange,
  REMOVAL_ID,
  repairIdOf,
  upgradeIdOf,
} from "./operation_ids.ts";
import { AWAY_MS, WIPE_REQUEST_MS } from "../timers.ts";
import { isBeingRemoved } from "../../../resources/cluster/node_removal.ts";
import { UPGRADE_STATE } from "../../shared/rollout_inputs.ts";
import { isReleased } from "../../../resources/cluster/release.ts";

/** The inputs from which the operations follow. */
export const OPERATION_INPUTS = {
  current: one(MachineDisruption),
  cluster: parent(Cluster, LABEL_CLUSTER),
  setNode: one(MachineSetNode),
  config: one(ClusterMachineConfigStatus),
  taints: one(NodeMetadataStatus),
  upgrade: UPGRADE_STATE,
  slots: SET_SLOTS,
  repairs: quiet(parent(ClusterRepairStatus, LABEL_CLUSTER)),
  request: one(DisruptionRequest),
  isConnected: derived({ own: one(Machine) }, ({ own }) => own?.spec.connected === true),
  boot: BOOT,
  forced: quiet(one(NodeForceDestroyRequest)),
};

/** The inputs, and the time. */
export type OperationFacts = FactsOf<typeof OPERATION_INPUTS> & { readonly nowMs: number };

/** An operation that wants the machine down. */
export interface PendingOperation {
  readonly purpose: Purpose;
  readonly operationId: string;
  /** It is past the point at which it could wait, so it only counts against the budget. */
  readonly hasStarted?: boolean;
  /** It has no call left to make that needs a drained node. */
  readonly isSent?: boolean;
}

type Member = Resource<typeof ClusterMachine>;

/** The pending operations of a machine. The first one decides how its drain ends. */
export function listPendingOperations(machine: Member, facts: OperationFacts): PendingOperation[] {
  if (facts.cluster?.metadata.phase !== "running") return [];
  if (isBeingRemoved(machine.metadata, facts.setNode?.metadata)) return ofRemoval(machine, facts);
  const changes = [facts.config, facts.taints].flatMap((each) => each?.spec.disruptionTicket || [])
    .filter((operationId) => !isInPlaceChange(operationId));
  const request = findRequest(machine, facts)?.spec;
  const reboot = facts.current?.spec.reboot;
  const isSent = request?.purpose === Purpose.DRAIN ||
    reboot?.ticket === request?.ticket &&
      (reboot?.sent !== undefined || reboot?.boot !== facts.boot);
  // A node that is back in service is not drained again for a fix that needs no reboot.
  const isServed = facts.current?.spec.isUncordonedEarly === true &&
    facts.config?.spec.preRebootBootId !== facts.boot;
  return [
    ...ofRepair(machine.metadata.id, facts),
    ...ofUpgrade(facts),
    ...changes.map((operationId) => ({
      purpose: Purpose.CONFIG,
      operationId,
      isSent: !facts.config?.spec.applyingSha256 || isServed && !isNodeChange(operationId),
    })),
    ...request && request.purpose !== Purpose.REMOVAL
      ? [{ purpose: request.purpose, operationId: request.ticket, isSent }]
      : [],
  ];
}

/** The stored drain, if a call still relies on it, or a requested drain has not met its Node yet. */
export function findNeededDrain(
  operations: readonly PendingOperation[],
  { current }: Pick<OperationFacts, "current">,
): Partial<MachineDisruptionSpec> {
  const lacksNode = operations[0]?.purpose === Purpose.DRAIN && current?.spec.hadNoNode;
  return (lacksNode || operations.some(({ isSent }) => !isSent)) && current?.spec || {};
}

function ofRemoval(
  machine: Member,
  { config, current, forced, setNode, isConnected, nowMs }: OperationFacts,
): PendingOperation[] {
  const { step = RemovalStep.NONE, resetAt } = config?.spec.removal ?? {};
  const isResetting = resetAt !== undefined && nowMs - instantMs(resetAt) < AWAY_MS;
  const isSent = resetAt !== undefined || step > RemovalStep.RESET ||
    isReleased(forced, setNode, machine);
  // A drained node stays down while its machine is disconnected.
  const isKept = isSent ? isResetting : current?.spec.cordoned;
  if (step < RemovalStep.DRAIN || !isConnected && !isKept) return [];
  return [{ purpose: Purpose.REMOVAL, operationId: REMOVAL_ID, hasStarted: isSent, isSent }];
}

function ofRepair(id: string, { slots, repairs }: OperationFacts): PendingOperation[] {
  const slot = slots?.spec.slots.find(({ machine }) => machine === id);
  if (slot?.purpose !== REPAIR_PURPOSE) return [];
  const isSent = repairs?.spec.cases.find(({ machine }) => machine === id)?.step !== "queued";
  return [{ purpose: Purpose.REPAIR, operationId: repairIdOf(slot), isSent }];
}

/** A machine that is upgraded before it has joined its cluster serves nothing. */
function ofUpgrade({ upgrade }: OperationFacts): PendingOperation[] {
  if (upgrade?.spec.installed === undefined) return [];
  const { step } = upgrade.spec;
  if (step === UpgradeStep.NONE || step === UpgradeStep.RELEASE) return [];
  return [{
    purpose: Purpose.UPGRADE,
    operationId: upgradeIdOf(upgrade.spec),
    hasStarted: step !== UpgradeStep.DRAIN,
    isSent: step === UpgradeStep.RETURN || step === UpgradeStep.RECOVER,
  }];
}

/** Whether a request is from the machine's present membership in a cluster, and is not deleted. */
export function isRequestFor(
  machine: Member,
  { metadata, spec: { memberSince } }: Resource<typeof DisruptionRequest>,
): boolean {
  const joinedMs = instantMs(machine.metadata.created);
  const isOfMember = memberSince === undefined
    ? instantMs(metadata.created) >= joinedMs
    : instantMs(memberSince) === joinedMs;
  return metadata.phase === "running" && isOfMember;
}

/** Whether a user has asked for the cordon, with a drain or by taking the machine out of service. */
export function isCordonRequested({ request }: Pick<OperationFacts, "request">): boolean {
  return request?.metadata.phase === "running" && request.spec.purpose === Purpose.DRAIN;
}

/** The user's request, unless it has become obsolete and is to be deleted. */
export function findRequest(machine: Member, facts: OperationFacts): OperationFacts["request"] {
  const { request, current, config, setNode, boot } = facts;
  if (request === undefined || !isRequestFor(machine, request)) return undefined;
  const { spec } = request;
  if (spec.outOfService !== undefined) {
    const hasLeft = machine.metadata.phase !== "running" && config === undefined;
    return hasLeft ? undefined : request;
  }
  if (spec.purpose === Purpose.REMOVAL) return isDataWipeDue(facts) ? request : undefined;
  // Another operation may have rebooted the machine while the request waited.
  const hasRebooted = spec.purpose === Purpose.REBOOT && !spec.powerCycle && spec.boot !== "" &&
    boot !== "" && boot !== spec.boot && current?.spec.reboot?.ticket !== spec.ticket;
  return isBeingRemoved(machine.metadata, setNode?.metadata) || hasRebooted ? undefined : request;
}

/** Whether the removal for which the request names data disks exists, or may still be written. */
export function isDataWipeDue({ request, setNode, config, nowMs }: OperationFacts): boolean {
  if (request === undefined || config === undefined) return false;
  if (setNode?.metadata.phase !== "running") return true;
  const requestedMs = writtenMs(request.metadata);
  // The request is written first, so a later write that leaves the node running is the cancellation.
  return nowMs - requestedMs < WIPE_REQUEST_MS && writtenMs(setNode.metadata) <= requestedMs;
}
