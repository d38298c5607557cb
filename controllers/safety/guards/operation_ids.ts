// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells an operation whether it may take its machine down.
 *
 * The operation stores its intent in its own status, where `pending_operations.ts` finds it. It acts
 * only while the machine's MachineDisruption is ready and lists its ID. An ID is never used again, so
 * a record that is about to be released cannot clear a later operation. The API's fields for these
 * IDs are named `ticket`.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import type { Reader } from "../../../lib/cosi/reader.ts";
import {
  DisruptionPurpose as Purpose,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
  RebootSlot,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import type { MachineSlot } from "../../../proto/gen/batuta/rollout_pb.ts";
import type { MachineUpgradeSpec } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";

type Disruption = MachineDisruptionSpec | undefined;

/** The one operation ID that recurs, after a cancellation. The final check reads the cordon again. */
export const REMOVAL_ID = "removal";

/** The operation ID of one round of an upgrade. A rollback within the round has its own. */
export function upgradeIdOf({ rounds, target }: MachineUpgradeSpec): string {
  return `upgrade/${rounds}/${target?.version}/${target?.schematic.slice(0, 8)}`;
}

/** The operation ID of the repair that holds a rollout slot. */
export function repairIdOf({ number }: MachineSlot): string {
  return `repair/${number}`;
}

/** The operation ID of a new node name, node IP or NoExecute taint. */
export function nodeChangeIdOf(serial: number): string {
  return `node/${serial}`;
}

/** Such a change stops pods without the graceful shutdown of a reboot, so `basic` drains for it too. */
export function isNodeChange(operationId: string): boolean {
  return operationId.startsWith("node/");
}

/** The operation ID of a change that needs no reboot, and waits for the drain rule. */
export function inPlaceIdOf(serial: number, isCanary: boolean, changesNetwork: boolean): string {
  return `${isCanary ? "canary" : "in-place"}/${serial}${changesNetwork ? "/network" : ""}`;
}

/** Such a change takes no machine down, so it has no MachineDisruption, and permits no reboot. */
export function isInPlaceChange(operationId: string): boolean {
  return operationId.startsWith("in-place/") || isCanaryDrain(operationId);
}

/** Whether such a change concerns the node's network. */
export function isNetworkChange(operationId: string): boolean {
  return isInPlaceChange(operationId) && operationId.endsWith("/network");
}

/** Whether all stateless replicas leave the node before such a change. */
export function isCanaryDrain(operationId: string): boolean {
  return operationId.startsWith("canary/");
}

/** Why the operation with this ID must wait; absent if it may take the machine down. */
export function findDisruptionWait(
  disruption: Disruption,
  operationId: string,
): Reason | undefined {
  if (!disruption?.tickets.includes(operationId)) {
    return DisruptionReason.WaitingForDisruptionBudget();
  }
  return disruption.step === Step.READY
    ? undefined
    : storedReason(disruption.reasonCode, disruption.reason, disruption.reasonSubjects);
}

/** Like {@linkcode findDisruptionWait}, but only if the operation must return its rollout slot. */
export function findYield(disruption: Disruption, operationId: string): Reason | undefined {
  return disruption?.mustYield && disruption.tickets.includes(operationId)
    ? findDisruptionWait(disruption, operationId)
    : undefined;
}

/** Whether the blocker of a disruption is the Job of a hook. */
export function isHookWait(blockerCode: string): boolean {
  const { HookFailed, WaitingForHook } = DisruptionReason;
  return blockerCode === HookFailed.code || blockerCode === WaitingForHook.code;
}

/** Whether the node is uncordoned after an operation, or stays down for another one. */
export function isReleased(disruption: Disruption, operationId: string): boolean {
  return disruption?.step !== Step.UNCORDON && !disruption?.tickets.includes(operationId);
}

/** Whether a requested reboot has no rollout slot. The other operations begin only with theirs. */
export function lacksRolloutSlot({ purpose, rebootSlot }: MachineDisruptionSpec): boolean {
  return purpose === Purpose.REBOOT && rebootSlot !== RebootSlot.HELD;
}

/** The purpose of a disruption, by that of the rollout slot which its operation holds. */
const PURPOSES: Readonly<Record<string, Purpose>> = {
  "": Purpose.CONFIG,
  "upgrade": Purpose.UPGRADE,
  "repair": Purpose.REPAIR,
};

/**
 * The machines of a set that may go down at any moment: those with a rollout slot, unless the slot's
 * change waits for the budget. The operation that holds the budget would wait for them forever.
 */
export async function listActiveSlots(
  labels: Readonly<Record<string, string>>,
  reader: Reader<typeof MachineSetSlots | typeof ClusterDisruptions | typeof MachineDisruption>,
): Promise<string[]> {
  const slots = await reader.find(MachineSetSlots, labels[LABEL_MACHINE_SET] ?? "");
  const { waits = [] } =
    (await reader.find(ClusterDisruptions, labels[LABEL_CLUSTER] ?? ""))?.spec ??
      {};
  const active: string[] = [];
  for (const slot of slots?.spec.slots ?? []) {
    const isWaiting = waits.some(({ machine }) => machine === slot.machine) &&
      (await reader.find(MachineDisruption, slot.machine))?.spec.purpose === PURPOSES[slot.purpose];
    if (!isWaiting) active.push(slot.machine);
  }
  return active;
}
