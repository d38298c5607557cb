// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the unfinished operations of a cluster, with the step and the hold of each machine. @module */

import { instantMs, type Resource, type ResourceType } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as DisruptionStep,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdRecoveryStatus, isRestoring } from "../../../resources/backup/etcd_recovery.ts";
import { isImporting } from "../../../resources/cluster/adoption.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  isPlannedAbsence,
  memberStateOf,
  staysInCluster,
} from "../../../resources/cluster/member_state.ts";
import type { RolloutKind } from "../../../resources/cluster/operation_kinds.ts";
import { manifestStepOf } from "../../../resources/kubernetes/manifest_step.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_REPLACE,
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
} from "../../../resources/labels.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { findHold, type Hold, type HoldState } from "../../../resources/maintenance/hold.ts";
import { isFailing, keyOfChange } from "../../../resources/rollout/machine_rollouts.ts";
import { isAwaited } from "../../../resources/rollout/participants.ts";
import { PodRestartStatus, SecretRotation } from "../../../resources/rotation/rotation.ts";
import { isChecking } from "../../../resources/staged_upgrades/awaited.ts";
import { isRequestFor } from "../../safety/guards/pending_operations.ts";
import {
  describeRollout,
  findRolloutHold,
  kindOfChange,
  readRollouts,
  type RecordedRollout,
} from "../../shared/recorded_rollouts.ts";
import { listStages } from "./staged.ts";

/** Work that an operation has left, usually that of one machine. A finished task is not listed. */
export interface Task {
  /** Unique within its operation. */
  readonly id: string;
  /** Absent for work of the whole cluster. */
  readonly machine?: string;
  /** Grows as the task advances, from 0. */
  readonly step: number;
  /** It has not started, and may be waiting for its turn. */
  readonly isQueued?: boolean;
  readonly hold?: Hold | undefined;
}

/** An operation with at least one task. */
export interface UnfinishedOperation {
  readonly key: string;
  readonly kind: RolloutKind | "join" | "leave" | "restore" | "drain" | "staged" | "manifests";
  /** For a sentence. It has no name of a patch, which the Reader role may not see. */
  readonly name: string;
  readonly rollout?: string | undefined;
  /** What it waits for, if `explain` cannot find that in the cluster. */
  readonly cause?: string | undefined;
  readonly tasks: readonly Task[];
}

/** What the operations are read from. */
export interface OperationFacts {
  readonly cluster: Resource<typeof Cluster>;
  readonly state: StateView;
  readonly holds: HoldState;
  readonly nowMs: number;
}

/** A step that follows from a shrinking number is this minus that number. */
const COUNTDOWN = 1_000_000;

/** A failure is no progress. */
const ROLLOUT_STEPS: Readonly<Record<Phase, number>> = {
  [Phase.QUEUED]: 0,
  [Phase.REJECTED]: 0,
  [Phase.FAILED]: 0,
  [Phase.DEGRADED]: 0,
  [Phase.ROLLING_BACK]: 0,
  [Phase.ROLLED_BACK]: 0,
  [Phase.APPLYING]: 1,
  [Phase.VERIFYING]: 2,
  [Phase.PASSED]: 3,
  [Phase.UNCHANGED]: 3,
};

const JOIN_STAGES = [Stage.INSTALLING, Stage.REBOOTING, Stage.BOOTING, Stage.RUNNING];

/** The operations of a cluster. Its deletion ends all others. */
export function listUnfinished(given: OperationFacts): UnfinishedOperation[] {
  // Nobody has decided to wait for a machine that a restored server cannot read, so that is no hold.
  const { holds, holds: { restore: check } } = given;
  const facts = {
    ...given,
    holds: { ...holds, ...check && { restore: { ...check, pending: [] } } },
  };
  const { cluster: { metadata }, state } = facts;
  if (metadata.phase !== "running") return [deletion(facts)];
  const rollouts = readRollouts(state, metadata.id).filter(({ isOpen }) => isOpen);
  const own = [
    ...[restore, join, removal, drains, manifests, requestedRotation].map((read) => read(facts)),
    ...rollouts.map((each) => rollout(each, facts)),
  ].filter(({ tasks }) => tasks.length > 0);
  return own.length > 0 ? own : stagedUpgrades(facts);
}

/** No other operation is late while a staged upgrade waits for a cluster to get ready, or runs a step of its own. */
function stagedUpgrades(facts: OperationFacts): UnfinishedOperation[] {
  const { cluster: { metadata: { id } }, state, holds, nowMs } = facts;
  const isReady = peekResource(state, ClusterStatus, id)?.spec.ready;
  const stages = listStages(state, id).filter(({ hasTurn }) => hasTurn || !isReady);
  return stages.map(({ upgrade, entry, hasTurn }) => {
    const locks = (isChecking(entry) ? [] : listOwn(facts, MachineSetNode))
      .map(({ metadata: node }) => findHold({}, "modify", { node }));
    const held = findHold(holds, "startOperation", { nowMs }) ?? locks.find(Boolean);
    const { hold } = holding(held, !hasTurn);
    const machines = listOwn(facts, ClusterMachineStatus).filter(({ spec }) => !spec.ready)
      .map(({ metadata: { id } }) => ({ id, machine: id, step: 0, hold }));
    return {
      key: `staged ${upgrade}`,
      kind: "staged",
      name: "the staged upgrade",
      rollout: upgrade,
      cause: isReady ? entry.message : undefined,
      tasks: [...machines, { id: `turn ${entry.startedMs}`, step: entry.step, hold }],
    };
  });
}

function listOwn<T extends ResourceType>({ state, cluster }: OperationFacts, type: T) {
  return listResources(state, type, { [LABEL_CLUSTER]: cluster.metadata.id });
}

function subjectOf({ state, nowMs }: OperationFacts, machine: string) {
  return { machine, nowMs, node: peekResource(state, MachineSetNode, machine)?.metadata };
}

/** A window holds only what has not started. */
function holding(hold: Hold | undefined, isQueued: boolean): Pick<Task, "hold" | "isQueued"> {
  return { isQueued, hold: hold?.kind === "window" && !isQueued ? undefined : hold };
}

function rollout(recorded: RecordedRollout, facts: OperationFacts): UnfinishedOperation {
  const { change, stored, records } = recorded;
  const kind = kindOfChange(change);
  const isOpen = (record: MachineRollout) =>
    isAwaited(record) || isFailing(record) && !record.isSkipped;
  const tasks = [...records].flatMap(([machine, record]): Task[] => {
    if (!isOpen(record)) return [];
    const hold = kind === "reboot"
      ? findRequestHold(facts, machine, kind)
      : findRolloutHold(facts.holds, change, subjectOf(facts, machine));
    // The other machines reboot without a locked one.
    if (kind === "reboot" && hold?.kind === "machineLock") return [];
    return [{
      id: `${machine} ${record.target}`,
      machine,
      step: ROLLOUT_STEPS[record.phase],
      ...holding(hold, record.phase === Phase.QUEUED),
    }];
  });
  return {
    key: keyOfChange(change),
    kind,
    name: kind === "config" ? "a configuration change" : describeRollout(recorded),
    rollout: stored?.id,
    tasks: kind === "rotation" ? [...tasks, ...podRestarts(facts)] : tasks,
  };
}

function findRequestHold(
  facts: OperationFacts,
  machine: string,
  operation?: RolloutKind,
): Hold | undefined {
  const overrides = peekResource(facts.state, DisruptionRequest, machine)?.spec;
  return findHold(facts.holds, "disrupt", { ...subjectOf(facts, machine), operation, overrides });
}

function podRestarts({ state, cluster, holds }: OperationFacts): Task[] {
  const left = peekResource(state, PodRestartStatus, cluster.metadata.id)?.spec.restarts.length;
  const hold = findHold(holds, "finishRotation");
  return left ? [{ id: "pods", step: COUNTDOWN - left, hold }] : [];
}

/** A CA rotation has a rollout only once it has begun, which it does not without every machine. */
function requestedRotation(facts: OperationFacts): UnfinishedOperation {
  const { state, cluster, holds, nowMs } = facts;
  const { phase, blockers } = peekResource(state, SecretRotation, cluster.metadata.id)?.spec ?? {};
  const operation = { key: "rotation", kind: "rotation", name: "the CA rotation" } as const;
  if (phase || !blockers) return { ...operation, tasks: [] };
  const queued = { step: 0, ...holding(findHold(holds, "startOperation", { nowMs }), true) };
  const absent = listOwn(facts, ClusterMachineStatus).filter(isPlannedAbsence)
    .map(({ metadata: { id } }) => ({ id, machine: id, ...queued }));
  return { ...operation, tasks: [...absent, { id: "cluster", ...queued }] };
}

function join(facts: OperationFacts): UnfinishedOperation {
  const { cluster: { metadata }, state, holds, nowMs } = facts;
  const operation = { key: "join", kind: "join", name: "adding machines" } as const;
  if (isImporting(metadata)) return { ...operation, tasks: [] };
  const hold = findHold(holds, "allocate") ?? findHold(holds, "install", { nowMs });
  const nodes = listOwn(facts, MachineSetNode).filter((node) => node.metadata.phase === "running");
  const tasks = nodes.flatMap(({ metadata: node, metadata: { id } }): Task[] => {
    const member = peekResource(state, ClusterMachineStatus, id);
    const isNew = member === undefined ||
      memberStateOf(member) === "failed" && !(ANNOTATION_WAS_READY in member.metadata.annotations);
    if (!isNew || findHold({}, "modify", { node })) return [];
    const step = 2 + JOIN_STAGES.indexOf(member?.spec.stage ?? Stage.UNKNOWN);
    return [{ id, machine: id, step, hold }];
  });
  const requested = peekResource(state, ClusterStatus, metadata.id)?.spec.machines?.requested ?? 0;
  if (requested > nodes.length) tasks.push({ id: "missing", step: 0, hold });
  return { ...operation, tasks };
}

function removal(facts: OperationFacts): UnfinishedOperation {
  const leaving = new Set([
    ...listOwn(facts, MachineSetNode).filter(({ metadata: { phase, annotations } }) =>
      phase !== "running" || ANNOTATION_REPLACE in annotations
    ),
    ...listOwn(facts, ClusterMachineStatus).filter((member) => !staysInCluster(member)),
  ].map(({ metadata }) => metadata.id));
  const tasks = [...leaving].map((machine): Task => {
    const step = removalStepOf(facts, machine);
    const hold = step > RemovalStep.DRAIN
      ? findHold(facts.holds, "modify")
      : findHold(facts.holds, "disrupt", subjectOf(facts, machine));
    return { id: machine, machine, step, ...holding(hold, isRemovalQueued(facts, machine)) };
  });
  return { key: "leave", kind: "leave", name: "removing machines", tasks };
}

function removalStepOf({ state }: OperationFacts, machine: string): RemovalStep {
  return peekResource(state, ClusterMachineStatus, machine)?.spec.removalStep ?? RemovalStep.NONE;
}

function isRemovalQueued(facts: OperationFacts, machine: string): boolean {
  const step = removalStepOf(facts, machine);
  const disruption = peekResource(facts.state, MachineDisruption, machine)?.spec;
  return step === RemovalStep.NONE ||
    step <= RemovalStep.DRAIN && disruption?.step === DisruptionStep.QUEUED;
}

function deletion(facts: OperationFacts): UnfinishedOperation {
  const hold = findHold(facts.holds, "modify");
  const machines = listOwn(facts, ClusterMachineStatus).map(({ metadata: { id }, spec }) => (
    { id, machine: id, step: spec.removalStep, hold }
  ));
  const tasks = [...machines, { id: "cluster", step: 0, hold }];
  return { key: "delete", kind: "leave", name: "deleting the cluster", tasks };
}

function restore({ state, cluster, holds }: OperationFacts): UnfinishedOperation {
  const run = peekResource(state, EtcdRecoveryStatus, cluster.metadata.id)?.spec;
  const hold = findHold(holds, "modify");
  const tasks = run === undefined || !isRestoring(run.phase) ? [] : [
    { id: "etcd", step: run.phase, hold },
    ...run.stale.map((machine) => ({ id: machine, machine, step: 0, hold })),
  ];
  return {
    key: `restore ${instantMs(run?.started)}`,
    kind: "restore",
    name: "restoring etcd",
    tasks,
  };
}

/** The drains that users have requested. A machine may stay drained for any time. */
function drains(facts: OperationFacts): UnfinishedOperation {
  const tasks = listOwn(facts, ClusterMachine).flatMap((member): Task[] => {
    const { id } = member.metadata;
    const request = peekResource(facts.state, DisruptionRequest, id);
    const step = peekResource(facts.state, MachineDisruption, id)?.spec.step;
    const isDrain = request?.spec.purpose === Purpose.DRAIN && isRequestFor(member, request);
    if (!isDrain || step === undefined || step >= DisruptionStep.READY) return [];
    const hold = findRequestHold(facts, id);
    return [{ id, machine: id, step, ...holding(hold, step === DisruptionStep.QUEUED) }];
  });
  return { key: "drain", kind: "drain", name: "draining machines", tasks };
}

/** The last step of a Kubernetes upgrade, until the comparison has ended or has called for a person. */
function manifests({ state, cluster }: OperationFacts): UnfinishedOperation {
  const step = manifestStepOf(peekResource(state, KubernetesUpgradeStatus, cluster.metadata.id));
  const tasks = step === "checking" || step === "unknown" ? [{ id: "cluster", step: 0 }] : [];
  return { key: "manifests", kind: "manifests", name: "comparing the bootstrap manifests", tasks };
}
