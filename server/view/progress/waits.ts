// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives each machine of an operation the state of its stored wait, which `explain` shows too. @module */

import { codesOf, type Reason } from "../../../lib/base/reason.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import type {
  Operation,
  Operation_Machine as MachineProgress,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { MachineState as State } from "../../../proto/gen/batuta/view_pb.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { isInformative } from "../../../resources/machine/machine_state.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import { Controller } from "../../../resources/system/meta.ts";
import { findingOfWait } from "../explain/findings.ts";
import { rank } from "../explain/problems.ts";
import { type ProgressFacts, reasonOf, type Rows } from "./operation.ts";

/** These waits stay for a moment after a correction or a retry. Only the failed machine counts. */
export const OF_FAILED_MACHINE = codesOf(
  RolloutReason.HealthGateFailed,
  RolloutReason.PatchRolledBack,
  RolloutReason.RollbackProposed,
  UpgradeReason.TalosUpgradeFailed,
);

/** The outputs of the controllers that carry an operation out on a machine. */
const WORKERS: Partial<Record<Operation["kind"], readonly ResourceType[]>> = {
  config: [ClusterMachineConfigStatus],
  join: [ClusterMachineConfigStatus],
  kubernetes: [ClusterMachineConfigStatus],
  leave: [ClusterMachineConfigStatus],
  reboot: [MachineDisruption],
  rotation: [ClusterMachineConfigStatus],
  talos: [MachineUpgrade],
};

/** What the controller that carries an operation out waits for on a machine, whatever its code. */
export function findOwnWait(
  { reader, state }: ProgressFacts,
  kind: Operation["kind"],
  id: string,
): Reason | undefined {
  return listResources(reader, ControllerWait, { [LABEL_ITEM_ID]: id }).flatMap(({ spec }) => {
    const output = peekResource(state, Controller, spec.controller)?.spec.output?.type;
    if (!isInformative(spec) || !WORKERS[kind]?.some(({ type }) => type === output)) return [];
    const { reason } = findingOfWait(reader, spec);
    // Calls fail during every planned reboot, and a wait outlasts the return of its machine.
    const isOfReboot = spec.state === "failing" && reason.severity === "progress" ||
      reason.code === MachineReason.MachineDisconnected.code;
    return isOfReboot || OF_FAILED_MACHINE.has(reason.code) ? [] : reason;
  }).sort((a, b) => rank(b) - rank(a))[0];
}

function findStop(
  facts: ProgressFacts,
  kind: Operation["kind"],
  { id, state: own }: MachineProgress,
  graced: Rows,
): Pick<MachineProgress, "text"> & Partial<Pick<MachineProgress, "state">> | undefined {
  // A machine is often removed because it is broken, and the other operations may be its fix.
  const hasOwnFaults = ["leave", "config", "reboot", "restore"].includes(kind);
  const [row, text] = [facts.rows.get(id), reasonOf(facts, id)];
  if (row?.state === State.NEEDS_YOU && !hasOwnFaults) return { state: "failed", text };
  const wait = own === "active" || kind === "leave" ? findOwnWait(facts, kind, id) : undefined;
  if (wait && wait.severity !== "progress") return { state: "blocked", text: wait.message };
  // Other machines remove the etcd member and the Node of one that is off.
  if (wait && kind === "leave") return { text: wait.message };
  const isLost = (own === "active" ? row : graced.get(id))?.state === State.OFFLINE;
  if (isLost) return { state: "blocked", text };
  if (own !== "active" || row?.stage !== "disconnected") return undefined;
  return row.state === State.NEEDS_YOU ? { state: "blocked", text } : { text };
}

/**
 * A stored step says only how far a machine has come. Whether it moves on follows from its wait and
 * its connection.
 *
 * @param graced The rows in which a machine that has just disconnected counts as rebooting.
 */
export function applyWaits(
  facts: ProgressFacts,
  { kind, machines }: Operation,
  graced: Rows,
): void {
  for (const machine of machines.filter(({ state }) => state === "active" || state === "waiting")) {
    Object.assign(machine, findStop(facts, kind, machine, graced));
    // In a rollout, the phase is the stored one, which tells whether the machine may have the change.
    if (isRollout(kind)) continue;
    if (machine.state === "failed") machine.phase = "failed";
    if (machine.state === "blocked") machine.phase = "queued";
  }
}
