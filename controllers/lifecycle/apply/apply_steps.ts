// SPDX-License-Identifier: AGPL-3.0-or-later

/** The status writes that permanent changes and try mode share. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { isServing } from "../../safety/evidence/condition.ts";
import { type Wait, wait, type Write } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { MachineDisruptionSpec } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  type ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { addedTaints, formatTaint } from "../../../talos/config/node_metadata.ts";
import { appliedOf } from "../../safety/config_risk/machine_facts.ts";
import type { NodeChange } from "../../safety/config_risk/node_change.ts";
import { summarize } from "../../safety/config_risk/summary.ts";
import { isLocked, mayRequestSlot } from "../../safety/guards/slot_state.ts";
import { type ConfigAction, type ConfigStatusFacts, kept } from "../config_facts.ts";
import type { Admission } from "../../rollout/verification/admission.ts";
import { redactedText, secretHashesOf } from "../../config/config_text.ts";
import { expecting } from "./drift.ts";
import { changeOf } from "../../config/last_change.ts";
import { isTalosReady, planReturn, type ReturnFacts } from "../../rollout/gate/return_plan.ts";
import type { TrialAnswer } from "./trial_plan.ts";
import type { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import type { EtcdLoss } from "./etcd_loss.ts";
import type { FinalCheck } from "../../rollout/disruption/final_check.ts";
import { appliedTextSha256, hashConfig, nextAddressUpdate } from "../../config/config_hash.ts";
import type { Impact } from "../../../talos/config/effects/effect.ts";
import { impactOf } from "../../../talos/config/effects/settings.ts";
import { findChanges } from "../../safety/probes/deferred.ts";
import type { NodeDrain } from "../../../proto/gen/batuta/drain_pb.ts";

/** The additional inputs of a configuration change. */
export interface ApplyFacts extends ConfigStatusFacts, ReturnFacts {
  readonly maintenance?: Resource<typeof ClusterMaintenance> | undefined;
  readonly trialAnswer?: TrialAnswer;
  readonly admission?: Admission;
  /** Set for a control plane in maintenance mode if no other control plane has etcd data. */
  readonly etcdLoss?: EtcdLoss | undefined;
  readonly disruption?: MachineDisruptionSpec | undefined;
  readonly isPowerCycle?: boolean;
  /** The drain before a change that needs no reboot, and the decision of the drain rule. */
  readonly inPlaceDrain?: "canary" | "inPlace" | undefined;
  readonly replicas?: NodeDrain | undefined;
  /** Set before a call that reboots the machine, or may restart its etcd member. */
  readonly check?: FinalCheck | undefined;
  /** Set if that check refuses a drained machine, or if the machine must return its slot. */
  readonly refusal?: Reason | undefined;
  readonly nodeChange?: NodeChange | undefined;
  /** By `safety/evidence/condition.ts`. */
  readonly isBroken?: boolean;
  readonly riskHold?: Reason | undefined;
}

/** A configuration that may be applied now. */
export interface PendingApply {
  readonly config: Resource<typeof ClusterMachineConfig>;
  /** The hash of its exact text. */
  readonly sha256: string;
  readonly target: TalosTarget;
  /** The machine runs in its cluster. */
  readonly isRunning: boolean;
}

/** Whether Talos says that the Node or a Kubernetes component is down. */
export function reportsDown(live: ApplyFacts["live"]): boolean {
  return live !== undefined && !isServing(live);
}

/** The fields that start a change, and clear those of the previous one. */
export function newChange({ current, boot, live }: ApplyFacts, { isRunning }: PendingApply) {
  return {
    appliedInBoot: boot,
    gate: isRunning ? GateState.PENDING : GateState.NONE,
    returnedSlot: current?.spec.returnedSlot,
    slotRequest: SlotRequest.NONE,
    // The risk check runs again before the call, and excuses only a revert of this change.
    lastChange: current?.spec.gate ? current.spec.lastChange : undefined,
    wasDown: current?.spec.gate ? current.spec.wasDown : isRunning && reportsDown(live),
    disruptionTicket: current?.spec.disruptionTicket ?? "",
    ...current?.spec.undrainedReason && { undrainedReason: current.spec.undrainedReason },
  };
}

export function applyPermanently(
  machine: Resource<typeof ClusterMachine>,
  facts: ApplyFacts,
  pending: PendingApply,
  spec: ReturnType<typeof appliedSpec> & { readonly preRebootBootId: string },
): Write<typeof ClusterMachineConfigStatus, ConfigAction> {
  const { config, sha256: textSha256, target, isRunning } = pending;
  const { current, nowMs } = facts;
  const { drift, addressUpdate, expectedSha256s = [] } = current?.spec ?? {};
  const configSha256 = spec.clusterMachineConfigSha256;
  const previous = {
    clusterMachineConfigSha256: current?.spec.clusterMachineConfigSha256 ?? "",
    redactedCurrentMachineConfig: current?.spec.redactedCurrentMachineConfig ?? "",
    ...drift && { drift },
    ...addressUpdate && { addressUpdate },
    ...expectedSha256s.length > 0 && { expectedSha256s },
  };
  const isConfirmation = current?.spec.trial !== undefined;
  return {
    kind: "write",
    labels: machine.metadata.labels,
    spec: {
      ...spec,
      ...newChange(facts, pending),
      lastChange: changeOf(previous, spec, nowMs, impactOfApply(current, config)),
      plannedTaints: plannedTaintsOf(current, config),
      setsNodeLabels: true,
      ...current && textSha256 !== configSha256 &&
        { addressUpdate: nextAddressUpdate(current.spec, { configSha256, textSha256 }) },
      // Up to Talos 1.13, the previous configuration stays active until the reboot.
      ...spec.preRebootBootId !== "" && {
        expectedSha256s: expecting(
          current?.spec,
          drift?.sha256 ?? (current && appliedTextSha256(current.spec)),
        ),
      },
    },
    // Without a reboot, no event may trigger the next reconcile.
    ...(isRunning ? { retryAfterMs: 1_000 } : {}),
    action: {
      kind: "apply",
      target,
      config: config.spec.data,
      previous,
      ...(isConfirmation ? { isConfirmation } : {}),
      ...!isRunning && { isFirst: true },
    },
  };
}

/** The health gate also judges an earlier change that has not passed, and the undoing of drift. */
function impactOfApply(current: ApplyFacts["current"], { spec }: PendingApply["config"]): Impact {
  if (!current?.spec.clusterMachineConfigSha256) return "any";
  const { gate, lastChange, drift } = current.spec;
  const followsOpenChange = gate !== GateState.NONE && lastChange !== undefined;
  if (followsOpenChange || drift !== undefined) return "any";
  return impactOf(findChanges(spec.data, current));
}

/** The taints that this change, or an earlier one with a risk check for them, has added. */
function plannedTaintsOf(
  current: ApplyFacts["current"],
  { spec }: PendingApply["config"],
): string[] {
  const { taints } = summarize(spec.data).node;
  const added = addedTaints(current ? appliedOf(current).node.taints : [], taints);
  return taints
    .filter((taint) =>
      added.includes(taint) || current?.spec.plannedTaints.includes(formatTaint(taint))
    )
    .map(formatTaint);
}

export function appliedSpec(
  { metadata: { version }, spec: { data } }: Resource<typeof ClusterMachineConfig>,
  { status, current }: ApplyFacts,
  /** The redacted configuration, if it was already computed. */
  shown = "",
) {
  const sha256 = hashConfig(data, current?.spec);
  return {
    redactedCurrentMachineConfig: shown || redactedText(data),
    ...shown === "" && { secretHashes: secretHashesOf(data), secretHashesSha256: sha256 },
    clusterMachineConfigVersion: String(version),
    clusterMachineConfigSha256: sha256,
    lastConfigError: "",
    talosVersion: status?.spec.talosVersion ?? "",
    schematicId: status?.spec.schematic?.fullId ?? "",
  };
}

/** Leaves the machine unchanged, and requests a rollout slot if it needs one. */
export function pause(
  machine: Resource<typeof ClusterMachine>,
  facts: ApplyFacts,
  waiting: Reason,
  isReachable = false,
): Write<typeof ClusterMachineConfigStatus, ConfigAction> | Wait {
  const { current, live, slotState, boot } = facts;
  if (current === undefined) return wait(waiting);
  const { changes, retryAfterMs } = planReturn(current, facts);
  // If only the reboot call failed, the machine has the configuration, and no later dry run will
  // report the reboot again.
  const isRebootPending = current.spec.applyingSha256 && current.spec.preRebootBootId === boot;
  const isHeld = isLocked(slotState) || facts.riskHold !== undefined;
  const request = isTalosReady(live) ? SlotRequest.HEALTHY : SlotRequest.UNHEALTHY;
  return {
    ...kept(machine, current, {
      ...changes,
      preRebootBootId: isRebootPending ? boot : changes.preRebootBootId,
      ...isHeld && current.spec.isRebootUnsent && { disruptionTicket: "" },
      slotRequest: isReachable && mayRequestSlot(slotState) ? request : SlotRequest.NONE,
    }),
    waiting,
    ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
  };
}
