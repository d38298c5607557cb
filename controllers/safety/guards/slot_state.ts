// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells a controller whether it may change a machine now: the machine needs a rollout slot and no
 * lock.
 *
 * The same controller returns the slot when the change is complete. One machine is never reconciled
 * twice at once, so no call is made under a slot after it was returned.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import {
  derived,
  type Found,
  type Input,
  one,
  parent,
  partitioned,
  quiet,
} from "../../../lib/cosi/inputs.ts";
import type { Metadata, SpecOf } from "../../../lib/cosi/resource.ts";
import {
  type MachineSetSlotsSpec,
  type MachineSlot,
  SlotWait,
} from "../../../proto/gen/batuta/rollout_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import type { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { findHold, type HoldState } from "../../../resources/maintenance/hold.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { TOLERABLE_CHECKS } from "../evidence/checks.ts";
import { hasRemovalStarted } from "../../../resources/cluster/node_removal.ts";
import { EngineReason } from "../../../lib/cosi/reasons.ts";
import { isExemptFromChecks, memberStateOf } from "../../../resources/cluster/member_state.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { HOLDS } from "../../shared/holds.ts";

/** The stored purpose of a slot for a configuration change. */
export const CONFIG_PURPOSE = "";

const PURPOSES = [CONFIG_PURPOSE, "upgrade", "reboot", "repair"] as const;

/** The operation that uses a slot. Stored. */
export type SlotPurpose = (typeof PURPOSES)[number];

/** The purpose of a stored slot. It throws for an unknown one, which must not pass for a patch. */
export function purposeOf({ purpose }: Pick<MachineSlot, "purpose">): SlotPurpose {
  const known = PURPOSES.find((each) => each === purpose);
  if (known === undefined) throw new TypeError(`A slot has the unknown purpose "${purpose}"`);
  return known;
}

/** The rollout slot and the locks of one machine. */
export interface SlotState {
  /** The machine's own slot; absent if it has none or has returned it. */
  readonly slot: MachineSlot | undefined;
  /** The present rollout of its set has changed the machine already. */
  readonly wasChanged?: boolean;
  /** The first few other machines of the set that hold a slot. A change of them causes no reconcile. */
  readonly others: readonly string[];
  /** No other slot of the set is older than its own. */
  readonly isOldest?: boolean;
  /** Why waiting machines of the set get no slot; absent if they only wait for their turn. */
  readonly blocker?: Reason | undefined;
  /** A changed machine of the set has failed. */
  readonly isSetStopped?: boolean;
  /** The machine is a control plane of a cluster whose etcd is bootstrapped. */
  readonly joinsEtcd: boolean;
  /** Set if the cluster is locked. */
  readonly clusterLock: Reason | undefined;
  /** Set if the machine is locked, or is being removed. Rollouts continue without it. */
  readonly machineLock: Reason | undefined;
  readonly isLeaving?: boolean;
  readonly isOutOfService?: boolean;
  /** It is out of service and down, so its failed checks blame no change. */
  readonly isExemptFromChecks?: boolean;
  /** Set after a state restore, while even a machine that holds a slot must not be changed. */
  readonly restoreHold?: Reason | undefined;
  /** For the holds that depend on the time. */
  readonly holds?: HoldState;
}

/** A wave may have hundreds of slots, and each of their holders reads this input at every step. */
const MAX_OTHERS = 8;

const LEAVING = EngineReason.NotApplicable("the machine is leaving its cluster");

/** These reasons name the machine whose turn it is, so only the set reports them. */
const OF_TURN: readonly string[] = [
  RolloutReason.WaitingForRolloutSlot.code,
  RolloutReason.WaitingForHealthBaseline.code,
  RolloutReason.WaitingForHealthyMachine.code,
];

function blockerOf(spec: MachineSetSlotsSpec | undefined): Reason | undefined {
  return spec?.reason && !OF_TURN.includes(spec.reasonCode)
    ? storedReason(spec.reasonCode, spec.reason, spec.reasonSubjects)
    : undefined;
}

/** The slots of a machine's set. A slot that passes on wakes only its old and its new holder. */
export const SET_SLOTS = partitioned(MachineSetSlots, LABEL_MACHINE_SET, (spec) => ({
  shared: blockerOf(spec)?.message,
  own: [
    ...spec?.slots.map(({ machine, number }) => [machine, number] as const) ?? [],
    ...spec?.reboots.map((machine) => [machine, "reboot"] as const) ?? [],
  ],
}));

/** The input for the lock of a machine's cluster. */
export const CLUSTER_LOCK = derived(
  { cluster: parent(Cluster, LABEL_CLUSTER) },
  ({ cluster }) => findHold({ cluster: cluster?.metadata }, "modify")?.blocker,
);

/** The input for a ClusterMachine's configuration changes. */
export const SLOT_STATE = slotStateOf(ClusterMachineConfigStatus, CONFIG_PURPOSE);

type SlotUser = typeof ClusterMachineConfigStatus | typeof MachineUpgrade;

/** The fields through which an operation requests and returns its slot. */
export type SlotFields = Pick<SpecOf<SlotUser>, "slotRequest" | "returnedSlot" | "gate">;

/** The input for one purpose, whose slots are requested and returned in `statusType`. */
export function slotStateOf<T extends SlotUser>(statusType: T, purpose: SlotPurpose) {
  return derived({
    holds: HOLDS,
    ofSet: SET_SLOTS,
    node: one(MachineSetNode),
    member: quiet(one(ClusterMachineStatus)),
    status: one(statusType) as Input<T, Found<SlotUser>>,
    bootstrap: quiet(parent(ClusterBootstrapStatus, LABEL_CLUSTER)),
  }, (facts, { metadata: { id, labels } }): SlotState => {
    const { holds, ofSet, node, status, bootstrap } = facts;
    const returned = status?.spec.returnedSlot;
    const { slots = [], changed = [] } = ofSet?.spec ?? {};
    const isControlPlane = LABEL_CONTROL_PLANE_ROLE in labels;
    const slot = slots.find((each) =>
      each.machine === id && each.purpose === purpose && each.number !== returned
    );
    const isLeaving = hasRemovalStarted(node?.metadata);
    return {
      ...changed.some(({ machine }) => machine === id) && { wasChanged: true },
      joinsEtcd: isControlPlane && holds.cluster !== undefined &&
        bootstrap?.spec.bootstrapped === true,
      slot: slot && { ...slot, tolerated: toleratedOf(slot) },
      others: slots.slice(0, MAX_OTHERS).map(({ machine }) => machine).filter((machine) =>
        machine !== id
      ),
      ...slot?.wave && { isOldest: slot === slots[0] },
      blocker: blockerOf(ofSet?.spec),
      ...ofSet?.spec.wait === SlotWait.STOPPED && { isSetStopped: true },
      clusterLock: findHold(holds, "modify")?.blocker,
      machineLock: isLeaving ? LEAVING : machineLockOf(node?.metadata),
      ...isLeaving && { isLeaving },
      ...facts.member && memberStateOf(facts.member) === "outOfService" && { isOutOfService: true },
      ...isExemptFromChecks(facts.member) && { isExemptFromChecks: true },
      restoreHold: findHold(holds, "trustState", { machine: id })?.blocker,
      holds,
    };
  });
}

/**
 * The checks that a slot tolerates. For an unready machine without a baseline, these are all
 * checks.
 */
export function toleratedOf({ wasWell, tolerated }: MachineSlot): string[] {
  return wasWell || tolerated.length > 0 ? tolerated : [...TOLERABLE_CHECKS];
}

/** The reason for a locked machine; absent if the machine is not locked. */
export function machineLockOf(node: Metadata | undefined): Reason | undefined {
  return findHold({}, "modify", { node })?.blocker;
}

/** Whether the machine or its cluster is locked. */
export function isLocked({ clusterLock, machineLock }: SlotState): boolean {
  return clusterLock !== undefined || machineLock !== undefined;
}

/** A machine that could not use a slot requests none, so that it delays no other machine. */
export function mayRequestSlot(slotState: SlotState): boolean {
  return !isLocked(slotState) && slotState.restoreHold === undefined;
}

/** Why a running machine must not be changed now; absent if it holds a slot and is not locked. */
export function findChangeBlocker(slotState: SlotState): Reason | undefined {
  const lock = slotState.clusterLock ?? slotState.machineLock ?? slotState.restoreHold;
  if (lock !== undefined) return lock;
  if (slotState.slot !== undefined) return undefined;
  return slotState.blocker ?? RolloutReason.WaitingForRolloutSlot();
}
