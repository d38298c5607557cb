// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The state machine of one machine's Talos upgrade. Every change of `MachineUpgrade.spec.step` goes
 * through this table. A step is stored before its call is made, so a restarted server continues there.
 *
 * `upgrade_plan.ts` raises the events of NONE, `upgrade_steps.ts` those that follow from the machine's
 * state and from timeouts, and `upgrade_calls.ts` those that follow from the result of a call.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { MachineUpgradeSpec_Step as Step } from "../../../proto/gen/batuta/upgrade_pb.ts";
import type { Changes, UpgradeDecision, UpgradeFacts } from "./upgrade_facts.ts";

/** An event that moves an upgrade to its next step. */
export type UpgradeEvent =
  | "slotAssigned"
  /** The machine is in maintenance mode, and its Talos is too old for the cluster. */
  | "maintenanceUpgradeDue"
  | "maintenanceUpgradeEnded"
  /** The machine's MachineDisruption has its budget slot, and has finished or skipped the drain. */
  | "drained"
  /**
   * The target changed, quorum is at risk, another machine needs the slot, or this one was locked,
   * rebooted or unreachable.
   */
  | "canceled"
  | "etcdCompatible"
  | "installed"
  | "installRefused"
  | "rebootAccepted"
  | "rebootOverdue"
  | "booted"
  | "healthy"
  /** The machine runs its previous version again, or did not become healthy in time. */
  | "failed"
  | "rollbackRequested"
  /** The same for a machine that was not drained because it was not ready, and is ready now. */
  | "rollbackNeedsDrain"
  | "released";

interface State {
  readonly status: string;
  readonly on: Readonly<Partial<Record<UpgradeEvent, Step>>>;
}

const { NONE, INSPECT, DRAIN, PREPARE_ETCD, INSTALL, REBOOT, RETURN, RECOVER, RELEASE } = Step;

/** From INSTALL on the disk may have changed: the upgrade cannot be canceled before the next boot. */
const AFTER_BOOT = { booted: RECOVER, maintenanceUpgradeEnded: NONE };

/** All steps but NONE hold the machine's rollout slot. */
const STATES: Readonly<Record<Step, State>> = {
  [NONE]: {
    status: "",
    on: { slotAssigned: DRAIN, maintenanceUpgradeDue: INSTALL },
  },
  // A migration replaces this step.
  [INSPECT]: { status: "", on: {} },
  [DRAIN]: { status: "draining the node", on: { drained: PREPARE_ETCD, canceled: RELEASE } },
  [PREPARE_ETCD]: {
    status: "preparing to install Talos",
    on: { etcdCompatible: INSTALL, canceled: RELEASE },
  },
  [INSTALL]: {
    status: "installing Talos",
    on: { installed: REBOOT, rebootAccepted: RETURN, installRefused: RELEASE, ...AFTER_BOOT },
  },
  [REBOOT]: {
    status: "requesting a reboot",
    on: { rebootAccepted: RETURN, ...AFTER_BOOT },
  },
  [RETURN]: {
    status: "waiting for the machine to reboot",
    on: { rebootOverdue: REBOOT, ...AFTER_BOOT },
  },
  [RECOVER]: {
    status: "waiting for the machine to become healthy",
    on: {
      healthy: RELEASE,
      failed: RELEASE,
      rollbackRequested: PREPARE_ETCD,
      rollbackNeedsDrain: DRAIN,
    },
  },
  [RELEASE]: {
    status: "uncordoning the node",
    on: { released: NONE },
  },
};

/** Returns the changed fields for the step that follows `from` on `event`. */
export function transition(from: Step, event: UpgradeEvent, nowMs: number): Changes {
  const step = STATES[from].on[event];
  if (step === undefined) throw new TypeError(`Upgrade step ${Step[from]} has no event ${event}`);
  const { status } = STATES[step];
  const cleared = { obstacle: "", error: "", reasonCode: "", reasonSubjects: [], drainingPods: [] };
  return { step, since: timestampFromMs(nowMs), status, ...cleared };
}

/** Stores the next step; the following reconcile makes its call. */
export function advance(
  { step }: { readonly step: Step },
  event: UpgradeEvent,
  { nowMs }: UpgradeFacts,
  changes: Changes = {},
): UpgradeDecision {
  return { changes: { ...transition(step, event, nowMs), ...changes }, retryAfterMs: 0 };
}
