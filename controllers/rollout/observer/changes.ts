// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the changes of a machine in the state that each operation stores. A new operation is added
 * to {@linkcode listOpenChanges} and to `LAST_CALL`, and gets all protections of the observer.
 *
 * @module
 */

import { countedMs, type Moment } from "../../../lib/base/listening.ts";
import { MachineObservationSpec_Operation as Operation } from "../../../proto/gen/batuta/observation_pb.ts";
import { awaitsReboot, isGateOverdue, stepOfChange, stepStartOf } from "../gate/return_plan.ts";
import { isFailedPhase } from "./phases.ts";
import { isUpgradeGated, LAST_CALL, type LastCall, OBSERVATION } from "./verdict.ts";
import { upgradeIdOf } from "../../safety/guards/operation_ids.ts";
import {
  CONFIG_PURPOSE,
  purposeOf,
  type SlotFields,
  type SlotPurpose,
  toleratedOf,
} from "../../safety/guards/slot_state.ts";
import { LOST_MS } from "../../safety/timers.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { BOOT } from "../../shared/talos_target.ts";
import { type FactsOf, narrowed, one, partitioned, quiet } from "../../../lib/cosi/inputs.ts";
import { type Instant, instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { type MachineSlot, type OutcomeBaseline } from "../../../proto/gen/batuta/rollout_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ClusterCanaries,
  ConfigVerification,
} from "../../../resources/config/config_verification.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { PodRestartStatus } from "../../../resources/rotation/rotation.ts";
import type { Impact } from "../../../talos/config/effects/effect.ts";
import { lastImpactOf } from "../../config/last_change.ts";

/** How many of the last changed machines of a set are checked although their status is ready. */
export const RECENT = 5;

/** The state of the operations. Of a shared resource, only a machine's own part wakes its observer. */
export const CHANGE_INPUTS = {
  observation: quiet(OBSERVATION),
  config: one(ClusterMachineConfigStatus),
  upgrade: narrowed(
    MachineUpgrade,
    (spec) => spec && [spec.step, spec.failure, isUpgradeGated(spec) && LAST_CALL.ofUpgrade(spec)],
  ),
  disruption: narrowed(MachineDisruption, (spec) => spec?.reboot && [spec.step, spec.reboot]),
  request: one(DisruptionRequest),
  repairs: partitioned(ClusterRepairStatus, LABEL_CLUSTER, (spec) => ({
    own: spec?.cases.map(({ machine, step, since }) => [machine, [step, since]] as const) ?? [],
  })),
  restarts: partitioned(PodRestartStatus, LABEL_CLUSTER, (spec) => ({
    own: spec?.restarts.filter(({ since }) =>
      since
    ).map(({ machine, since, pods }) => [machine, [since, pods.length]] as const) ?? [],
  })),
  set: partitioned(MachineSetSlots, LABEL_MACHINE_SET, (spec) => ({
    own: [spec?.slots ?? [], spec?.changed ?? [], spec?.rebooted ?? []].flatMap((slots, list) =>
      slots.map(({ machine, number }) => [machine, [list, number]] as const)
    ),
  })),
  canaries: partitioned(ClusterCanaries, LABEL_CLUSTER, (spec) => ({
    own: spec?.watched.map((machine) => [machine, true] as const) ?? [],
  })),
  verification: quiet(one(ConfigVerification)),
  live: LIVE_STATUS,
  boot: BOOT,
};

/** The inputs of one machine. */
export interface ChangeFacts extends FactsOf<typeof CHANGE_INPUTS>, Moment {
  readonly id: string;
}

/** How far an operation has come with a machine. */
export type ChangeStage =
  | "preparing"
  | "rebooting"
  | "inGate"
  /** The operation is done with the machine, and its rollout goes on. */
  | "inRollout"
  | "afterRollout";

/** A change, and what the machine is compared with. */
export interface Change {
  readonly operation: Operation;
  readonly change: string;
  readonly stage: ChangeStage;
  readonly slotNumber: bigint;
  readonly tolerated: string[];
  readonly baseline?: OutcomeBaseline | undefined;
  /** Set while the operation waits for a verdict. */
  readonly gate?: LastCall & { readonly step?: string; readonly since?: Instant | undefined };
  /** The operation restarts the machine or its pods, so that they need time to start. */
  readonly restarts?: boolean;
  /** Set for a configuration that needs no reboot, on a machine that has not failed. */
  readonly impact?: Impact;
  /** The machine has used up its time to pass. */
  readonly isTimedOut?: boolean;
}

const NO_SLOT = { slotNumber: 0n, tolerated: [] };

/** Whether the operation is done with the machine. */
export function isAfterGate(stage: ChangeStage): boolean {
  return stage === "inRollout" || stage === "afterRollout";
}

/** The changes whose operations are not done with the machine. There is rarely more than one. */
export function listOpenChanges(facts: ChangeFacts): Change[] {
  return [ofConfig, ofUpgrade, ofReboot, ofRepair, ofPodRestart].flatMap((find) =>
    find(facts) ?? []
  );
}

/**
 * The change that the machine's phase is about. A reboot or a repair tolerates the failures from
 * before it, so it does not replace a change that has failed, or whose rollout goes on.
 */
export function selectChange(open: readonly Change[], facts: ChangeFacts): Change | undefined {
  const earlier = findEarlierChange(facts);
  const hasFailed = isFailedPhase(facts.observation?.phase);
  const candidates = open.filter(({ stage }) => !hasFailed || stage !== "preparing");
  const underSlot = candidates.find(({ slotNumber }) => slotNumber > 0n) ??
    candidates.find(({ operation }) => operation === Operation.CONFIG);
  if (underSlot !== undefined) return underSlot;
  const [other] = candidates;
  if (other === undefined || earlier === undefined) return other ?? earlier;
  if (other.change === earlier.change) return other;
  const isRollingOut = earlier.stage === "inRollout" && earlier.slotNumber > 0n;
  return hasFailed || isRollingOut ? earlier : other;
}

/** Whether a rollout relies on this machine's health: it is a canary, the first, or one of the last. */
export function isSampled({ id, set, canaries }: ChangeFacts): boolean {
  const { changed = [], rebooted = [] } = set?.spec ?? {};
  const sample = [...sampleOf(changed), ...sampleOf(rebooted)];
  return canaries?.spec.watched.includes(id) || sample.some(({ machine }) => machine === id);
}

/** The returned slots whose machines are polled. The scheduler keeps the baselines of only a few. */
export function sampleOf(slots: readonly MachineSlot[]): MachineSlot[] {
  return slots.filter(({ baseline }, at) => baseline !== undefined || at >= slots.length - RECENT);
}

/** The stored change, or that of a returned slot. A slot may be unused, or from an older release. */
function findEarlierChange(facts: ChangeFacts): Change | undefined {
  const { id, observation, set, canaries, verification, config } = facts;
  const own = (slots: readonly MachineSlot[] = []): MachineSlot | undefined =>
    slots.find(({ machine }) => machine === id);
  const held = own(set?.spec.slots);
  const changed = own(set?.spec.changed);
  const asCanary = canaries?.spec.watched.includes(id) ? verification?.spec.slot : undefined;
  const returned = changed ?? own(set?.spec.rebooted) ?? asCanary;
  if (observation === undefined) {
    if (returned === undefined) return undefined;
    const operation = OPERATIONS[purposeOf(returned)];
    const change = operation === Operation.CONFIG
      ? config?.spec.clusterMachineConfigSha256 ?? ""
      : "";
    return { operation, change, stage: "inRollout", ...criteriaOf(returned) };
  }
  const { operation, change, slotNumber, tolerated, baseline } = observation;
  const isReturning = held?.number === slotNumber;
  const hasNewerSlot = !isReturning && changed !== undefined && changed.number !== slotNumber;
  return {
    operation,
    change,
    stage: isReturning || returned !== undefined ? "inRollout" : "afterRollout",
    ...hasNewerSlot ? criteriaOf(changed) : { slotNumber, tolerated, baseline },
  };
}

/** The operation of a slot, by its purpose. */
const OPERATIONS: Readonly<Record<SlotPurpose, Operation>> = {
  [CONFIG_PURPOSE]: Operation.CONFIG,
  upgrade: Operation.UPGRADE,
  reboot: Operation.REBOOT,
  repair: Operation.REBOOT,
};

function criteriaOf(
  slot: MachineSlot | undefined,
): Pick<Change, "slotNumber" | "tolerated" | "baseline"> {
  if (slot === undefined) return NO_SLOT;
  return { slotNumber: slot.number, tolerated: toleratedOf(slot), baseline: slot.baseline };
}

function findHeldSlot(
  { id, set }: ChangeFacts,
  purpose: SlotPurpose,
  { returnedSlot }: SlotFields,
): MachineSlot | undefined {
  return set?.spec.slots.find((slot) =>
    slot.machine === id && slot.purpose === purpose && slot.number !== returnedSlot
  );
}

/** Whether a machine has a configuration that has not passed the health gate, or is about to get one. */
export function isInGate(
  status: ChangeFacts["config"],
): status is Resource<typeof ClusterMachineConfigStatus> {
  return status !== undefined && status.spec.gate !== GateState.NONE && !status.spec.removal;
}

function ofConfig(facts: ChangeFacts): Change | undefined {
  const { config } = facts;
  if (!isInGate(config)) return undefined;
  const { clusterMachineConfigSha256: change, applyingSha256, isApplyDeferred } = config.spec;
  const own = {
    operation: Operation.CONFIG,
    change,
    ...criteriaOf(findHeldSlot(facts, CONFIG_PURPOSE, config.spec)),
  };
  const gate = {
    ...LAST_CALL.ofConfig(config),
    step: stepOfChange(config),
    since: stepStartOf(config, facts),
  };
  if (applyingSha256 !== "") return { ...own, stage: "preparing", ...isApplyDeferred && { gate } };
  const restarts = config.spec.preRebootBootId !== "";
  const needsFullPeriod = restarts || isFailedPhase(facts.observation?.phase);
  return {
    ...own,
    ...!needsFullPeriod && { impact: lastImpactOf(config) },
    gate,
    stage: restarts && awaitsReboot(config, facts) ? "rebooting" : "inGate",
    restarts,
    isTimedOut: isGateOverdue(config, facts),
  };
}

function ofUpgrade(facts: ChangeFacts): Change | undefined {
  const upgrade = facts.upgrade?.spec;
  // A machine that is upgraded before it has joined its cluster serves nothing.
  if (upgrade?.installed === undefined) return undefined;
  const { step, since } = upgrade;
  const isGated = isUpgradeGated(upgrade);
  const hasEnded = step === UpgradeStep.NONE || step === UpgradeStep.RELEASE;
  if (hasEnded && !isGated) return undefined;
  const own = {
    operation: Operation.UPGRADE,
    change: upgradeIdOf(upgrade),
    ...criteriaOf(findHeldSlot(facts, "upgrade", upgrade)),
    restarts: true,
    isTimedOut: hasEnded || isLost(since, facts),
  };
  if (isGated) return { ...own, stage: "inGate", gate: LAST_CALL.ofUpgrade(upgrade) };
  return { ...own, stage: step === UpgradeStep.RETURN ? "rebooting" : "preparing" };
}

function ofReboot(facts: ChangeFacts): Change | undefined {
  const { disruption, request, boot } = facts;
  const reboot = disruption?.spec.reboot;
  if (reboot === undefined || reboot.ticket !== request?.spec.ticket) return undefined;
  if (request.metadata.phase !== "running") return undefined;
  const { ticket: change, tolerated, baseline, sent } = reboot;
  const own = {
    ...NO_SLOT,
    operation: Operation.REBOOT,
    change,
    tolerated,
    baseline,
    restarts: true,
    isTimedOut: isLost(sent ?? disruption?.spec.since, facts),
  };
  if (reboot.boot !== boot) return { ...own, stage: "inGate", gate: LAST_CALL.ofReboot(reboot) };
  return { ...own, stage: sent === undefined ? "preparing" : "rebooting" };
}

function ofRepair({ id, repairs }: ChangeFacts): Change | undefined {
  const repair = repairs?.spec.cases.find(({ machine, step }) =>
    machine === id && step === "rebooted"
  );
  if (repair === undefined) return undefined;
  const gate = LAST_CALL.ofRepair(repair);
  return {
    ...NO_SLOT,
    operation: gate.operation,
    change: gate.call,
    stage: "inGate",
    gate,
    restarts: true,
  };
}

function ofPodRestart({ id, restarts }: ChangeFacts): Change | undefined {
  const restart = restarts?.spec.restarts.find(({ machine, since }) =>
    machine === id && since !== undefined
  );
  if (restart === undefined) return undefined;
  const { tolerated, baseline, pods } = restart;
  const gate = LAST_CALL.ofPodRestart(restart);
  const own = {
    ...NO_SLOT,
    operation: gate.operation,
    change: gate.call,
    tolerated,
    baseline,
    restarts: true,
  };
  return pods.length > 0 ? { ...own, stage: "preparing" } : { ...own, stage: "inGate", gate };
}

function isLost(since: Instant | undefined, facts: ChangeFacts): boolean {
  const hasFailed = facts.observation?.failure !== undefined;
  return since !== undefined && countedMs(facts, instantMs(since), hasFailed) > LOST_MS;
}
