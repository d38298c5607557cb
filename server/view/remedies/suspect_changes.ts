// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads from the stored records which changes may have broken a machine. @module */

import { findUndone, isUnchangedPatch } from "../../../controllers/rollout/records/undo.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import {
  AppliedPatches,
  changedPatches,
  ConfigRollback,
  heldPatches,
} from "../../../resources/config/config_rollback.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import {
  isFailing,
  isRolledBack,
  isUnfinished,
  keyOfChange,
} from "../../../resources/rollout/machine_rollouts.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_WAS_READY } from "../../../resources/labels.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import type { Row } from "../fleet/row.ts";

/** The desired changes that have failed on a machine, or else those that it is verifying. */
export function listSuspectRollouts(state: StateView, machine: string): MachineRollout[] {
  const all = peekResource(state, MachineRolloutStatus, machine)?.spec.rollouts ?? [];
  const blamed = listBlamedPatches(state, machine);
  const later = listLaterPatches(state, machine);
  const isCleared = ({ change }: MachineRollout): boolean =>
    change?.kind === Kind.PATCH
      ? (blamed.length > 0 ? !blamed.includes(change.subject) : later.includes(change.subject))
      : change?.kind === Kind.TALOS && hasForeignImage(state, machine);
  const desired = all.filter((each) =>
    !each.isSuperseded && !isCleared(each) && !returnsFromFailure(each, all)
  );
  const failed = desired.filter(hasFailed);
  return failed.length > 0 ? failed : desired.filter(({ phase }) => phase === Phase.VERIFYING);
}

/** Whether another tool has installed the Talos that a machine runs. */
function hasForeignImage(state: StateView, machine: string): boolean {
  const spec = peekResource(state, MachineUpgrade, machine)?.spec;
  return spec !== undefined &&
    (spec.externalVersion !== "" || spec.rounds === 0 && spec.failure !== "");
}

/** Whether a machine also fails with its earlier patches, so that an undo would not repair it. */
export function failsAfterRollback(state: StateView, machine: string): boolean {
  const rollback = peekResource(state, ConfigRollback, machine)?.spec;
  if (rollback?.restored === undefined || rollback.isComplete) return false;
  const failing = peekResource(state, HealthGateFailure, machine)?.spec.configSha256;
  return Boolean(failing) && failing !== rollback.failure?.configSha256;
}

/** The desired changes with which a machine fails, whatever has caused that. */
export function listFailingRollouts(state: StateView, machine: string): MachineRollout[] {
  const all = peekResource(state, MachineRolloutStatus, machine)?.spec.rollouts ?? [];
  return all.filter((each) =>
    !each.isSuperseded && isFailing(each) && !returnsFromFailure(each, all)
  );
}

/** Whether a machine is unhealthy, and has never been ready in its cluster. */
export function hasFailedToJoin(state: StateView, { id, cause }: Row): boolean {
  const member = peekResource(state, ClusterMachineStatus, id)?.metadata;
  return cause?.code === MachineReason.MachineUnhealthy.code && member !== undefined &&
    !(ANNOTATION_WAS_READY in member.annotations);
}

/** The desired changes that a machine has not received, except for the undo of a failed one. */
export function listWaitingRollouts(state: StateView, machine: string): MachineRollout[] {
  const all = peekResource(state, MachineRolloutStatus, machine)?.spec.rollouts ?? [];
  return all.filter((each) =>
    isUnfinished(each) && !each.received && !returnsFromFailure(each, all)
  );
}

/** The last change that all these machines have received, if it is a patch that passed and undid nothing. */
export function findLastSharedPatch(
  state: StateView,
  machines: readonly string[],
): MachineRollout | undefined {
  const [own = [], ...others] = machines.map((id) =>
    peekResource(state, MachineRolloutStatus, id)?.spec.rollouts ?? []
  );
  const isShared = ({ change, received }: MachineRollout): boolean =>
    received !== undefined && change?.kind !== Kind.REBOOT &&
    others.every((all) =>
      all.some((each) => each.received && keyOfChange(each.change) === keyOfChange(change))
    );
  const last = own.filter(isShared)
    .sort((a, b) => instantMs(a.received) - instantMs(b.received)).at(-1);
  const isPassedPatch = last?.change?.kind === Kind.PATCH && last.phase === Phase.PASSED;
  if (!isPassedPatch || last.isSuperseded) return undefined;
  return findUndone(last, own) ? undefined : last;
}

/** The IDs of the patches that may have broken a machine. */
export function listSuspectPatches(state: StateView, machine: string): string[] {
  const blamed = listBlamedPatches(state, machine);
  if (blamed.length > 0) return blamed;
  return listSuspectRollouts(state, machine)
    .flatMap(({ change }) => change?.kind === Kind.PATCH ? change.subject : []);
}

/** A patch that reaches a broken machine fails there too, so the observer's verdict narrows the records. */
function listBlamedPatches(state: StateView, machine: string): string[] {
  const rollback = peekResource(state, ConfigRollback, machine)?.spec;
  if (rollback?.restored || rollback?.proposed) return heldPatches(rollback);
  const failure = peekResource(state, HealthGateFailure, machine)?.spec;
  return failure?.configSha256 ? failure.patches.map(({ id }) => id) : [];
}

/** The patches that a machine got only after its failure had begun. */
function listLaterPatches(state: StateView, machine: string): string[] {
  if (!peekResource(state, HealthGateFailure, machine)?.spec.predatesPatches) return [];
  const { passed, pending } = peekResource(state, AppliedPatches, machine)?.spec ?? {};
  return passed && pending ? changedPatches(passed, pending) : [];
}

function hasFailed(record: MachineRollout): boolean {
  return isFailing(record) || isRolledBack(record) || record.phase === Phase.REJECTED;
}

/** Whether a change only returns from a failed one, which undoing it would bring back. */
function returnsFromFailure(record: MachineRollout, all: readonly MachineRollout[]): boolean {
  const undone = findUndone(record, all);
  return undone ? hasFailed(undone) : isUnchangedPatch(record);
}
