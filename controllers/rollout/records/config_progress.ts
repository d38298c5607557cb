// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The progress of a change that reaches a machine in its configuration. A record stores the hash of
 * the generated configuration that has the change, and the machine has received the change when that
 * configuration is applied.
 *
 * @module
 */

import { availabilityOf, type RecordFacts, waitsForBudget } from "./record_facts.ts";
import {
  heldPatches,
  listRollbacks,
  toPatchSet,
} from "../../../resources/config/config_rollback.ts";
import {
  isDone,
  isRolledBack,
  isUnfinished,
  operationOf,
} from "../../../resources/rollout/machine_rollouts.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  MachineRolloutStatusSpec_Availability as Availability,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { hashConfig } from "../../config/config_hash.ts";
import { hashAttempt, hashUserInputs } from "../../config/generate/config_inputs.ts";
import { type NewChange, rolloutChange } from "./desired_changes.ts";
import { GateState, RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { CONFIG_PURPOSE } from "../../safety/guards/slot_state.ts";
import { revisionOfPatch } from "../../../resources/config/patch_versions.ts";

/** The step of a Kubernetes upgrade or a CA rotation that the generated configuration has. */
interface Step {
  /** Empty before the first step. */
  readonly name: string;
  readonly isLast: boolean;
}

/** Moves a record to its present phase. `all` are the machine's records. */
export function advanceConfig(
  record: MachineRollout,
  all: readonly MachineRollout[],
  facts: RecordFacts,
): MachineRollout {
  const rollbackPhase = findRollbackPhase(record, facts);
  if (rollbackPhase !== undefined) {
    const received = record.received ?? facts.now;
    return { ...record, phase: rollbackPhase, received, isHeld: false, isSkipped: false };
  }
  if (isDone(record)) return record;
  // The end of a rollback is a retry.
  const open = isRolledBack(record) ? { ...record, received: undefined, configSha256: "" } : record;
  const step = findStep(open, facts);
  const next = step ? advanceSteps(open, step, all, facts) : advanceOnce(open, all, facts);
  const isCanary = next.isCanary || (!next.isHeld && !isDone(next) && isListedCanary(facts));
  return { ...next, isCanary, isSkipped: isSkipped(next, facts) };
}

/** A new or invalid configuration that none of the records explains. */
export function findOtherConfigChange(
  records: readonly MachineRollout[],
  facts: RecordFacts,
): NewChange | undefined {
  const { config, status, current } = facts;
  const isKnown = status.spec.clusterMachineConfigVersion === String(config.metadata.version);
  const hasError = config.spec.generationError !== "" || status.spec.lastConfigError !== "";
  if (isKnown && !hasError && !isInGate(facts)) return undefined;
  const sha256 = desiredSha256Of(facts);
  const explains = (record: MachineRollout): boolean =>
    record.configSha256 === sha256 || [Phase.REJECTED, Phase.ROLLING_BACK].includes(record.phase);
  const open = records.filter((each) => isUnfinished(each) && operationOf(each) === "config");
  if (open.some(explains)) return undefined;
  const isInFirstGate = current === undefined && isInGate(facts);
  const isPending = sha256 !== status.spec.clusterMachineConfigSha256 || isInFirstGate;
  const isChange = isInvalid(facts) || (isPending && isGenerated(facts));
  return isChange ? { change: rolloutChange(Kind.CONFIG) } : undefined;
}

function advanceOnce(
  record: MachineRollout,
  all: readonly MachineRollout[],
  facts: RecordFacts,
): MachineRollout {
  if (record.received !== undefined) return { ...record, phase: gatePhaseOf(record, facts) };
  const { change, previousRevision } = record;
  const isRunningAlready = change?.kind !== Kind.CONFIG && previousRevision === change?.revision;
  if (isRunningAlready) return { ...record, phase: Phase.UNCHANGED };
  if (isApplied(record, facts)) return receive(record, facts);
  if (isHeld(record, facts)) {
    return { ...record, phase: Phase.QUEUED, isHeld: true, configSha256: "" };
  }
  const configSha256 = isGenerated(facts) ? desiredSha256Of(facts) : record.configSha256;
  const next = { ...record, configSha256, isHeld: false };
  return isApplied(next, facts)
    ? receive(next, facts)
    : { ...next, phase: pendingPhaseOf(next, all, facts) };
}

function advanceSteps(
  record: MachineRollout,
  step: Step,
  all: readonly MachineRollout[],
  facts: RecordFacts,
): MachineRollout {
  let next: MachineRollout = { ...record, phase: gatePhaseOf(record, facts) };
  if (step.name !== record.target) {
    next = { ...next, configSha256: desiredSha256Of(facts) };
    if (!isApplied(next, facts)) return { ...next, phase: pendingPhaseOf(next, all, facts) };
    next = { ...receive(next, facts), target: step.name };
  }
  if (!isDone(next)) return next;
  if (!step.isLast) return { ...next, phase: Phase.QUEUED };
  return { ...next, phase: next.received ? Phase.PASSED : Phase.UNCHANGED };
}

function findStep(
  { change }: MachineRollout,
  { config, machine, rotation }: RecordFacts,
): Step | undefined {
  const { components, rotationStep } = config.spec;
  if (change?.kind === Kind.ROTATION) {
    // The last step leaves the configuration of a cluster that does not rotate.
    const isAtRest = rotationStep === RotationStep.NONE || rotationStep === RotationStep.DROP;
    return { name: isAtRest ? "" : RotationStep[rotationStep], isLast: !rotation?.spec.phase };
  }
  if (change?.kind !== Kind.KUBERNETES) return undefined;
  const versions = components?.versions ?? { kubelet: machine.spec.kubernetesVersion };
  const all = Object.keys(versions).sort();
  const upgraded = all.filter((component) => versions[component] === change.revision);
  return { name: upgraded.join(), isLast: upgraded.length === all.length };
}

/** A change without an effect shares the health gate only of the change that it has replaced. */
function receive(record: MachineRollout, facts: RecordFacts): MachineRollout {
  const { current, status, now } = facts;
  const isSameConfig = current?.spec.appliedSha256 === status.spec.clusterMachineConfigSha256;
  const inheritsGate = record.previousRevision === undefined && isInGate(facts);
  if (isSameConfig && !inheritsGate) return { ...record, phase: Phase.UNCHANGED };
  return { ...record, received: now, phase: isInGate(facts) ? Phase.VERIFYING : Phase.PASSED };
}

/** The gate of the next change is not that of a change which has passed. */
function gatePhaseOf({ phase }: MachineRollout, facts: RecordFacts): Phase {
  const wasInGate = phase === Phase.VERIFYING || phase === Phase.FAILED;
  return wasInGate && isInGate(facts) ? Phase.VERIFYING : Phase.PASSED;
}

function pendingPhaseOf(
  record: MachineRollout,
  all: readonly MachineRollout[],
  facts: RecordFacts,
): Phase {
  const { config, status: { spec }, slots, machine } = facts;
  const isInConfig = record.configSha256 !== "";
  const isKnown = spec.clusterMachineConfigVersion === String(config.metadata.version);
  const isRefused = isKnown && spec.lastConfigError !== "";
  const hasError = isInConfig ? isRefused : isInvalid(facts);
  // A rejected change stays so while its configuration is generated and tried again.
  const hasEarlierError = spec.lastConfigError !== "" || config.spec.generationError !== "";
  if (record.phase === Phase.REJECTED && hasEarlierError) return Phase.REJECTED;
  if (hasError) {
    const isExplained = all.some((other) =>
      other.phase === Phase.REJECTED && !other.isSuperseded && operationOf(other) === "config"
    );
    return isExplained ? Phase.QUEUED : Phase.REJECTED;
  }
  const hasSlot = slots?.spec.slots.some((slot) =>
    slot.machine === machine.metadata.id && slot.purpose === CONFIG_PURPOSE &&
    slot.number !== spec.returnedSlot
  );
  const isInEarlierGate = isInGate(facts) && spec.applyingSha256 === "";
  return isInConfig && hasSlot && !isInEarlierGate && !waitsForBudget(facts)
    ? Phase.APPLYING
    : Phase.QUEUED;
}

function findRollbackPhase(
  { change }: MachineRollout,
  { rollback }: RecordFacts,
): Phase | undefined {
  if (rollback === undefined || change?.kind !== Kind.PATCH) return undefined;
  const found = listRollbacks(rollback.spec).find((each) =>
    heldPatches(each).includes(change.subject)
  );
  if (found === undefined) return undefined;
  const { failed, restored, isComplete } = found;
  if (revisionOfPatch(failed, change.subject) !== change.revision) return undefined;
  if (restored === undefined) return Phase.FAILED;
  return isComplete ? Phase.ROLLED_BACK : Phase.ROLLING_BACK;
}

function isHeld({ change }: MachineRollout, { sources: { patches } }: RecordFacts): boolean {
  if (change?.kind !== Kind.PATCH || patches === undefined) return false;
  return revisionOfPatch(toPatchSet(patches), change.subject) !== change.revision;
}

function isSkipped(record: MachineRollout, facts: RecordFacts): boolean {
  if (isDone(record) || record.phase === Phase.REJECTED) return false;
  const kind = record.change?.kind;
  const isControlPlane = LABEL_CONTROL_PLANE_ROLE in facts.machine.metadata.labels;
  if (kind === Kind.KUBERNETES && isControlPlane) return false;
  if (kind === Kind.ROTATION && facts.rotation?.spec.phase) return false;
  const availability = availabilityOf(facts);
  return availability === Availability.OUT_OF_SERVICE
    ? !isInGate(facts)
    : availability === Availability.LOCKED;
}

function isListedCanary({ canaries, machine: { metadata } }: RecordFacts): boolean {
  return canaries?.spec.canaries.some(({ machine }) => machine === metadata.id) === true;
}

function isApplied({ configSha256 }: MachineRollout, { status }: RecordFacts): boolean {
  return configSha256 === status.spec.clusterMachineConfigSha256;
}

function isInGate({ status }: RecordFacts): boolean {
  return status.spec.gate !== GateState.NONE;
}

function desiredSha256Of({ config, status }: RecordFacts): string {
  return hashConfig(config.spec.data, status.spec);
}

/** Whether the stored configuration follows from the present inputs. */
function isGenerated({ config: { spec }, sources }: RecordFacts): boolean {
  if (spec.generationError !== "") return false;
  return spec.origin === undefined || spec.origin.inputsSha256 === hashUserInputs(sources);
}

/** Whether the generator has refused the present inputs. */
function isInvalid({ config: { spec }, machine, sources }: RecordFacts): boolean {
  return spec.generationError !== "" &&
    spec.origin?.refusedSha256 === hashAttempt(machine, sources);
}
