// SPDX-License-Identifier: AGPL-3.0-or-later

/** Separates real faults from normal waits, and assigns each fault to a step. @module */

import { create } from "@bufbuild/protobuf";
import { codesOf, SHOW_WAIT_AFTER_MS } from "../../../lib/base/reason.ts";
import { ServerReason } from "../../../resources/reasons/server.ts";
import { writtenMs } from "../../../lib/cosi/resource.ts";
import type { Operation } from "../../../proto/gen/batuta/progress_pb.ts";
import {
  MachineState as State,
  type Obstacle,
  ObstacleSchema,
} from "../../../proto/gen/batuta/view_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { applyWaits } from "./waits.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { IndependenceReason } from "../../../resources/reasons/independence.ts";
import { KubernetesReason } from "../../../resources/reasons/kubernetes.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { countSteps, currentStepOf, type ProgressFacts, type Rows } from "./operation.ts";
import { isControlPlaneChanging } from "../fleet/row.ts";
import { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import { JoinReason } from "../../../resources/reasons/join.ts";
import { FIX_COMPONENT } from "../../../resources/reasons/advice.ts";

/** These problems stop no operation, and have their own place on the cluster's pages. */
const UNRELATED = codesOf(
  ...Object.values(KubernetesReason),
  ...Object.values(GitSourceReason),
  DisruptionReason.MachineDrained,
  RolloutReason.ProgressDeadlineExceeded,
  RolloutReason.PatchSuspected,
  RolloutReason.UpgradeSuspected,
  IndependenceReason.ClockUnconfirmed,
  BackupReason.EtcdBackupFailed,
  BackupReason.EtcdBackupScheduleDisabled,
  BackupReason.BackupLocationUnavailable,
);
/** These causes are shown above all operations. Their symptoms stop the steps. */
const OF_NO_STEP = codesOf(
  ...Object.values(ServerReason),
  EtcdReason.EtcdQuorumLost,
  JoinReason.NodeTokenMismatch,
  JoinReason.NodeTokenLost,
);
/** A planned reboot of any control plane causes these. */
const OF_CONTROL_PLANE_REBOOT = codesOf(
  BackupReason.EtcdRestoredWithoutMachines,
  BackupReason.EtcdRestoreWaitingForMachines,
  EtcdReason.EtcdQuorumAtRisk,
  RolloutReason.LastHealthyApiServer,
);
/** A machine leaves its cluster despite these. */
const NO_BLOCKER_OF_REMOVAL = codesOf(
  ...Object.values(UpgradeReason),
  ...Object.values(ConfigReason),
  MachineReason.MachineUnhealthy,
  MachineReason.CNIFailing,
  MachineReason.CNIMissing,
  MachineReason.MachineNotUpgraded,
  RolloutReason.HealthGateFailed,
  RolloutReason.PatchRolledBack,
  RolloutReason.RollbackProposed,
  RolloutReason.PatchHeld,
  OperationReason.KubernetesUpgradeFailed,
);
/** A restore stops etcd on every control plane, and may be the fix of these. */
const OF_STOPPED_ETCD = codesOf(
  ClusterReason.ControlPlaneDisconnected,
  ClusterReason.KubernetesAPIDown,
  EtcdReason.EtcdMemberUnhealthy,
  EtcdReason.EtcdQuorumAtRisk,
  MachineReason.MachineUnhealthy,
  RolloutReason.LastHealthyApiServer,
);
/** These hold one patch, and not those that roll out beside it. */
const OF_HELD_PATCH = codesOf(
  RolloutReason.PatchHeld,
  RolloutReason.PatchRolledBack,
  StagedUpgradeReason.StagedChangeStopped,
);
/** The reasons that can belong to only one kind of operation. */
const OWN_CODES: Partial<Record<Operation["kind"], ReadonlySet<string>>> = {
  join: codesOf(OperationReason.NotEnoughMachines),
  talos: codesOf(...Object.values(UpgradeReason)),
  kubernetes: codesOf(
    OperationReason.KubernetesUpgradeBlocked,
    OperationReason.KubernetesUpgradeFailed,
  ),
  rotation: codesOf(OperationReason.CARotationBlocked),
  config: codesOf(
    RolloutReason.PatchRolledBack,
    RolloutReason.RollbackProposed,
    RolloutReason.PatchHeld,
    RolloutReason.ChangeFailedOnCanary,
  ),
  reboot: codesOf(DisruptionReason.RebootStalled),
};

/**
 * Counts a machine that has just disconnected as rebooting. In an operation, a reboot is not always
 * announced, and a machine's first event can arrive before it counts as connected.
 */
export function withRebootGrace({ view, rows }: ProgressFacts, nowMs: number): Rows {
  return new Map([...rows].map(([id, row]) => {
    const member = row.state === State.OFFLINE ? view(ClusterMachineStatus).get(id) : undefined;
    const isRecent = member && nowMs - writtenMs(member.metadata) < SHOW_WAIT_AFTER_MS;
    // Only its reset reboots a leaving machine, and the row knows of that.
    return [id, isRecent && staysInCluster(member) ? { ...row, state: State.CHANGING } : row];
  }));
}

/** The blockers that are not part of normal progress. */
export function findProblems(
  obstacles: readonly Obstacle[],
  all: Rows,
  operations: readonly Operation[],
): Obstacle[] {
  const restore = operations.find(({ kind }) => kind === "restore");
  // The user has declared these lost, so the restore does not wait for them.
  const leftOut = new Set(
    restore?.machines.flatMap(({ id, state }) => state === "skipped" ? id : []),
  );
  const rows = new Map([...all].filter(([id]) => !leftOut.has(id)));
  const away = new Map([...rows].filter(([, { stage }]) => stage === "disconnected"));
  const isRebooting = ({ id }: { id: string }): boolean => away.get(id)?.state === State.CHANGING;
  const lost = new Set(away.keys().filter((id) => !isRebooting({ id })));
  const isLost = ({ id }: { id: string }): boolean => rows.has(id) ? lost.has(id) : lost.size > 0;
  const isChanging = isControlPlaneChanging(rows.values());
  const problems = obstacles.filter(({ code, refs, isMissing, isFault }) => {
    if (isMissing || UNRELATED.has(code) || !isFault) return false;
    const isOfLeftOut = leftOut.size > 0 && refs.every(({ id }) => leftOut.has(id));
    if (isOfLeftOut || restore && OF_STOPPED_ETCD.has(code)) return false;
    // A wait stays until its controller runs again.
    if (code === MachineReason.MachineDisconnected.code) return refs.some(isLost);
    if (code === RemovalReason.RemovalBlocked.code) return !refs.every(isRebooting);
    return !(OF_CONTROL_PLANE_REBOOT.has(code) && isChanging);
  });
  // A cluster's status repeats the problems of its machines.
  const ofMachines = new Set(problems.flatMap(({ machine, code }) => machine ? [code] : []));
  return problems.filter(({ machine, code }) => machine !== "" || !ofMachines.has(code));
}

/** The step that a problem stops; `undefined` if it is about another machine. */
function locate(
  { code, refs, machine }: Obstacle,
  operations: readonly Operation[],
): Operation["steps"][number] | undefined {
  if (OF_NO_STEP.has(code)) return undefined;
  const owner = operations.find(({ kind }) => OWN_CODES[kind]?.has(code));
  const ids = new Set(refs.map(({ id }) => id));
  const running = owner
    ? [owner]
    : operations.filter(({ isQueued, kind, phase }) =>
      !isQueued && phase !== "watching" && kind !== "manifests" &&
      !(kind === "leave" && NO_BLOCKER_OF_REMOVAL.has(code))
    );
  for (const operation of running) {
    const hit = operation.machines.find(({ id, state }) => ids.has(id) && state !== "done");
    if (hit !== undefined) return operation.steps[hit.step];
  }
  const operation = running.find(({ machines }) =>
    machine === "" || machines.some(({ id }) => ids.has(id))
  );
  return operation?.steps[currentStepOf(operation)];
}

/** A fault for the failed machines of a step that no wait mentions. */
function unexplained({ machines }: Operation, at: number): Obstacle[] {
  const failed = machines.filter(({ state, step }) => state === "failed" && step === at);
  return failed.slice(0, 1).map(({ id, text }) =>
    create(ObstacleSchema, {
      severity: "actionRequired",
      reason: text,
      nextStep: FIX_COMPONENT.description,
      machine: id,
      machineNames: failed.map(({ name }) => name),
      count: failed.length,
    })
  );
}

/** After a retry or a skip, a wait still has the upgrade's failure for some seconds. */
function isOutdated({ code }: Obstacle, operations: readonly Operation[]): boolean {
  return code === UpgradeReason.TalosUpgradeFailed.code &&
    operations.some(({ kind, machines }) =>
      kind === "talos" && machines.every(({ state }) => state !== "failed")
    );
}

/** Counts the steps and adds each problem to the step that it stops. Returns the other problems. */
export function assignFaults(
  facts: ProgressFacts,
  operations: Operation[],
  problems: Obstacle[],
  rows: Rows,
): Obstacle[] {
  const others: Obstacle[] = [];
  for (const operation of operations) if (!operation.isQueued) applyWaits(facts, operation, rows);
  for (const problem of problems) {
    if (isOutdated(problem, operations)) continue;
    const step = locate(problem, operations);
    (step?.faults ?? others).push(problem);
    // The same fault can stop the patches that roll out beside a failed one.
    const [first, ...beside] = operations.filter(({ kind }) => kind === "config");
    if (step === undefined || !first?.steps.includes(step)) continue;
    if (OF_HELD_PATCH.has(problem.code)) continue;
    for (const operation of beside) locate(problem, [operation])?.faults.push(problem);
  }
  for (const operation of operations) {
    operation.steps = countSteps(operation).map((step, at) =>
      step.faults.length > 0 ? step : { ...step, faults: unexplained(operation, at) }
    );
  }
  return others;
}
