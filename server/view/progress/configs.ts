// SPDX-License-Identifier: AGPL-3.0-or-later

/** The rollouts of config patches, and of other changes of the machine configuration. @module */

import {
  isDone,
  isFailing,
  isRolledBack,
  isUnfinished,
} from "../../../resources/rollout/machine_rollouts.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { machineLockOf } from "../../../controllers/safety/guards/slot_state.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import type { Operation } from "../../../proto/gen/batuta/progress_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  ConfigRollback,
  heldPatches,
  listRollbacks,
} from "../../../resources/config/config_rollback.ts";
import { errorOf, HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { patchOfVersion } from "../../../resources/config/patch_versions.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { RecordedRollout } from "../../../controllers/shared/recorded_rollouts.ts";
import {
  blockerOf,
  machineAt,
  type OperationDraft,
  type ProgressFacts,
  reasonOf,
  stepsOf,
  summarize,
} from "./operation.ts";
import { isPlannedAbsence, staysInCluster } from "../../../resources/cluster/member_state.ts";
import { peekHolds } from "../../../controllers/shared/holds.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import { describeRollouts, mergeRecords, positionOfRecord, rolloutsOfKind } from "./records.ts";
import { isUndo } from "../../../controllers/rollout/records/undo.ts";

const [APPLYING, VERIFYING] = [0, 1];
const STEPS = stepsOf("Applying", "Health check", "Ready");
/** The status of each patch says that it is watched, so more finished rollouts need no card. */
const MAX_WATCHED = 3;
const KINDS = [Kind.PATCH, Kind.SECRET, Kind.SETTINGS, Kind.CONFIG];

/** The patches that have reached their machines and are still watched, and until when. */
export function readWatch(
  { state, cluster }: ProgressFacts,
): { patches: Set<string>; untilMs: number } {
  const machines = peekResource(state, RolloutWatch, cluster.metadata.id)?.spec.machines ?? [];
  return {
    patches: new Set(machines.flatMap(({ changes }) => changes.map(patchOfVersion))),
    untilMs: Math.max(0, ...machines.map(({ until }) => instantMs(until))),
  };
}

/**
 * One operation for the changes that have failed, one for the held ones, and one for those that
 * proceed together on the same machines. Without any, one for each of the last patches, newest first.
 */
export function configOperations(
  facts: ProgressFacts,
  others: readonly Operation[],
): OperationDraft[] {
  const joining = new Set(
    others.filter(({ kind }) => kind === "join").flatMap(({ machines }) => machines)
      .flatMap(({ id, state }) => state === "done" ? [] : id),
  );
  const all = rolloutsOfKind(facts, ...KINDS);
  const open = all.filter(({ isOpen, records }) =>
    isOpen &&
    records.entries().some(([id, record]) =>
      !isDone(record) && !record.isSkipped && !joining.has(id)
    )
  );
  const hasHold = open.some(({ records }) =>
    records.values().some((record) => record.isHeld || isRolledBack(record))
  );
  const { failed, held, proceeding } = Object.groupBy(
    open,
    (each) => isOvertaken(facts, each) ? "held" : groupOf(each, hasHold),
  );
  const describe = (rollouts: readonly RecordedRollout[]): OperationDraft =>
    draftOf(facts, rollouts, listMachines(facts, rollouts).filter(({ id }) => !joining.has(id)));
  if (open.length > 0) {
    return [
      ...failed ? [describe(failed)] : [],
      ...held ? [{ ...describe(held), ...describeHold(facts, held) }] : [],
      ...Map.groupBy(proceeding ?? [], ({ records }) => [...records.keys()].sort().join()).values()
        .map(describe),
    ];
  }
  const ungenerated = others.every(({ kind }) => kind === "manifests")
    ? listUngenerated(facts)
    : [];
  if (ungenerated.length > 0) return [draftOf(facts, [], ungenerated)];
  const { patches, untilMs: watchUntilMs } = readWatch(facts);
  const watched = all.filter(({ change, records }) =>
    change.kind === Kind.PATCH && patches.has(change.subject) &&
    records.values().some(({ received }) => received)
  );
  return watched.slice(-MAX_WATCHED).reverse()
    .map((each) => ({ ...describe([each]), phase: "watching", watchUntilMs }));
}

/** While another change passes a hold, a patch also waits on the machines that have that change. */
function isOvertaken(
  { state, cluster }: ProgressFacts,
  { change, records }: RecordedRollout,
): boolean {
  const lacking = [...records.values()].filter(isUnfinished);
  const isWaiting = lacking.some(({ isHeld }) => isHeld) &&
    lacking.every(({ phase }) => phase === Phase.QUEUED);
  if (!isWaiting) return false;
  const hold = findHold(peekHolds(state, cluster.metadata.id), "includeChange", {
    change: { kind: "patch", id: change.subject },
  });
  return hold?.kind === "exemptionOfOtherChange";
}

function groupOf({ records }: RecordedRollout, hasHold: boolean): "failed" | "held" | "proceeding" {
  const awaited = [...records.values()].filter((record) => !isDone(record) && !record.isSkipped);
  const hasFailed = awaited.some((record) =>
    isFailing(record) || isRolledBack(record) || record.phase === Phase.REJECTED
  );
  if (hasFailed) return "failed";
  // No configuration is generated for a change that is invalid without the held patch.
  const waits = ({ isHeld, configSha256 }: MachineRollout): boolean =>
    isHeld || (hasHold && configSha256 === "");
  return awaited.every(waits) ? "held" : "proceeding";
}

/** A patch is held by a pause, by its staged upgrade, or else by the rollback of another version or patch. */
function describeHold(
  { state, cluster, rows }: ProgressFacts,
  held: readonly RecordedRollout[],
): Pick<Operation, "phase" | "obstacle"> {
  const holds = peekHolds(state, cluster.metadata.id);
  const [stop] = held.flatMap(({ change }) =>
    findHold(holds, "includeChange", { change: { kind: "patch", id: change.subject } }) ?? []
  );
  if (stop !== undefined) return { phase: "paused", obstacle: blockerOf(stop.blocker) };
  const [rollback] = listResources(state, ConfigRollback, { [LABEL_CLUSTER]: cluster.metadata.id });
  const machine = rows.get(rollback?.metadata.id ?? "")?.name || "another machine";
  return { phase: "blocked", obstacle: blockerOf(RolloutReason.PatchHeld(machine)) };
}

function draftOf(
  facts: ProgressFacts,
  rollouts: readonly RecordedRollout[],
  machines: Operation["machines"],
): OperationDraft {
  const described = describeRollouts(facts, rollouts);
  return {
    ...described,
    kind: "config",
    title: `Rolling out ${subjectOf(facts, described)}`,
    summary: summarize(machines, "done"),
    steps: STEPS,
    machines,
  };
}

function listMachines(
  facts: ProgressFacts,
  rollouts: readonly RecordedRollout[],
): Operation["machines"] {
  const records = [...mergeRecords(rollouts)].filter(([, { phase }]) => phase !== Phase.UNCHANGED);
  const showsCanary = records.length > 1 && rollouts.some(({ isOpen }) => isOpen);
  return records.flatMap(([id, record]) => {
    const member = facts.view(ClusterMachineStatus).get(id);
    if (member === undefined || !staysInCluster(member)) return [];
    const step = record.received ? VERIFYING : APPLYING;
    const text = textOf(facts, id, record);
    const position = positionOfRecord(facts, id, record, { step, text, failure: text });
    return { ...machineAt(facts, member, position), isCanary: showsCanary && record.isCanary };
  });
}

/** The failure of a machine is shown only with the change that has caused it. */
function textOf(facts: ProgressFacts, id: string, record: MachineRollout): string {
  const { state, view } = facts;
  if (record.phase === Phase.REJECTED) {
    return view(ClusterMachineStatus).get(id)?.spec.lastConfigError ?? "";
  }
  const rollback = peekResource(state, ConfigRollback, id)?.spec;
  if (!isFailing(record) && !isRolledBack(record)) return rollback ? "" : reasonOf(facts, id);
  const undone = listRollbacks(rollback).find((each) =>
    heldPatches(each).includes(record.change?.subject ?? "")
  )?.failure;
  if (undone) return [undone.summary, undone.detail].filter(Boolean).join(": ");
  const failure = peekResource(state, HealthGateFailure, id)?.spec;
  if (!failure?.summary) return reasonOf(facts, id);
  const error = view(HealthGateFailure).has(id) ? errorOf(failure) : "";
  return [failure.summary, error].filter(Boolean).join(": ");
}

/**
 * The machines whose next configuration or image cannot be generated yet, for example while the
 * image factory is down. Such a change has no record, but it is not rolled out either.
 */
function listUngenerated(facts: ProgressFacts): Operation["machines"] {
  const { state, view, unconfigured } = facts;
  return [...unconfigured].flatMap((id) => {
    const member = view(ClusterMachineStatus).get(id);
    const status = peekResource(state, MachineRolloutStatus, id)?.spec;
    if (!member || status?.rollouts.some(isUnfinished)) return [];
    if (machineLockOf(view(MachineSetNode).get(id)?.metadata) || isPlannedAbsence(member)) {
      return [];
    }
    const hasSecondStep = peekResource(state, ClusterMachineConfig, id)?.spec.origin?.isFirstStep;
    if (!member.spec.configUpToDate && !hasSecondStep) return [];
    return machineAt(facts, member, {
      state: "waiting",
      step: APPLYING,
      text: reasonOf(facts, id),
    });
  });
}

/** Whether each rollout of an operation takes an earlier change back. */
export function isUndoing({ state, rollouts }: ProgressFacts, ids: readonly string[]): boolean {
  const own = rollouts.filter(({ stored }) => stored && ids.includes(stored.id));
  return own.length > 0 && own.every((each) => isUndo(state, each));
}

/** Names a configuration change within a sentence, such as "patch no-forward". */
export function subjectOf(
  facts: ProgressFacts,
  { changes, rollouts }: Pick<Operation, "changes" | "rollouts">,
): string {
  const patches = changes.filter(({ type }) => type === ConfigPatch.type);
  if (patches.length === 0) return "a configuration change";
  const names = listedNames(patches.map(({ name }) => name));
  const noun = patches.length === 1 ? "patch" : "patches";
  if (patches.every(({ verb }) => verb === "deleted")) return `the deletion of ${noun} ${names}`;
  if (isUndoing(facts, rollouts)) return `the undo of ${noun} ${names}`;
  return patches.length === 1 ? `patch ${names}` : `the change of patches ${names}`;
}
