// SPDX-License-Identifier: AGPL-3.0-or-later

/** Separates real faults from normal waits, and assigns each fault to a step. @module */

import { create } from "@bufbuild/protobuf";
import { SHOW_WAIT_AFTER_MS } from "../../../base/reason.ts";
import { writtenMs } from "../../../cosi/resource.ts";
import { type Obstacle, ObstacleSchema } from "../../../proto/gen/batuta/view_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine_status.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { KubernetesReason } from "../../../resources/reasons/kubernetes.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { type MachineRow, reasonOf } from "../../core/fleet/row.ts";
import { isFault } from "../../core/why/is_fault.ts";
import { isControlPlaneChanging } from "../cluster/planned_downtime.ts";
import type { ProgressFacts } from "./facts.ts";
import { currentStepOf, type MachineProgress, type Operation } from "./operation.ts";

/** A problem, and the index of the step that it stops. */
export interface Fault {
  readonly step: number;
  readonly obstacle: Obstacle;
}

/** An operation whose machines and steps show their faults. */
export interface CheckedOperation extends Operation {
  readonly faults: readonly Fault[];
}

function codesOf(...reasons: readonly { readonly code: string }[]): ReadonlySet<string> {
  return new Set(reasons.map(({ code }) => code));
}

/** These problems stop no operation, and have their own place on the cluster's pages. */
const UNRELATED = codesOf(
  ...Object.values(KubernetesReason),
  ...Object.values(GitSourceReason),
  BackupReason.EtcdBackupFailed,
  BackupReason.EtcdBackupScheduleDisabled,
  BackupReason.BackupLocationUnavailable,
);
/** A planned reboot of any control plane causes these. */
const OF_CONTROL_PLANE_REBOOT = codesOf(
  BackupReason.EtcdRestoreWaitingForMachines,
  EtcdReason.EtcdQuorumAtRisk,
  RolloutReason.LastHealthyApiServer,
);
/** A machine leaves its cluster despite these. */
const NO_BLOCKER_OF_REMOVAL = codesOf(
  ...Object.values(UpgradeReason),
  ...Object.values(ConfigReason),
  MachineReason.MachineUnhealthy,
  MachineReason.MachineNotUpgraded,
  RolloutReason.HealthGateFailed,
  OperationReason.KubernetesUpgradeFailed,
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
};

/**
 * Counts a machine that has just disconnected as rebooting. In an operation, a reboot is not always
 * announced, and a machine's first event can arrive before it counts as connected.
 */
export function withRebootGrace(
  { view, rows }: ProgressFacts,
  nowMs: number,
): ReadonlyMap<string, MachineRow> {
  return new Map([...rows].map(([id, row]) => {
    const member = row.state === "offline" ? view(ClusterMachineStatus).get(id) : undefined;
    const isRecent = member && nowMs - writtenMs(member.metadata) < SHOW_WAIT_AFTER_MS;
    return [id, isRecent ? { ...row, state: "changing" } : row];
  }));
}

function isDown({ isConnected, state }: MachineRow): boolean {
  return !isConnected && state !== "changing";
}

/** The blockers that are not part of normal progress. */
export function findProblems(
  obstacles: readonly Obstacle[],
  rows: ReadonlyMap<string, MachineRow>,
  nowMs: number,
): Obstacle[] {
  const isRebooting = ({ id }: { readonly id: string }): boolean =>
    rows.get(id)?.state === "changing" && rows.get(id)?.isConnected === false;
  const hasLost = rows.values().some(isDown);
  const isLost = ({ id }: { readonly id: string }): boolean => {
    const row = rows.get(id);
    return row === undefined ? hasLost : isDown(row);
  };
  const isChanging = isControlPlaneChanging([...rows.values()]);
  const problems = obstacles.filter((obstacle) => {
    const { code, refs, isMissing } = obstacle;
    if (isMissing || UNRELATED.has(code) || !isFault(obstacle, nowMs)) return false;
    // An explanation can be some seconds older than the rows.
    if (code === MachineReason.MachineDisconnected.code) return refs.some(isLost);
    if (code === RemovalReason.RemovalBlocked.code) return !refs.every(isRebooting);
    return !(OF_CONTROL_PLANE_REBOOT.has(code) && isChanging);
  });
  // A cluster's status repeats the problems of its machines.
  const ofMachines = new Set(problems.flatMap(({ machine, code }) => machine ? [code] : []));
  return problems.filter(({ machine, code }) => machine !== "" || !ofMachines.has(code));
}

/** The state and reason that the fleet shows take precedence over normal progress. */
function withCondition(
  { kind }: Operation,
  machine: MachineProgress,
  row: MachineRow | undefined,
): MachineProgress {
  // A machine is often removed because it is broken. Its removal reports its own faults.
  if (kind === "leave" && row?.state === "attention") return machine;
  if (machine.state !== "active" && machine.state !== "waiting") return machine;
  if (row?.state !== "attention" && row?.state !== "offline") return machine;
  const text = reasonOf(row);
  return { ...machine, state: row.state === "attention" ? "failed" : "blocked", text };
}

/** The operation and step that a problem stops; `undefined` if it is about another machine. */
function locate(
  { code, refs, machine }: Obstacle,
  operations: readonly Operation[],
): readonly [Operation, number] | undefined {
  const owner = operations.find(({ kind }) => OWN_CODES[kind]?.has(code));
  const ids = new Set(refs.map(({ id }) => id));
  const running = owner
    ? [owner]
    : operations.filter(({ isQueued, kind }) =>
      !isQueued && !(kind === "leave" && NO_BLOCKER_OF_REMOVAL.has(code))
    );
  for (const operation of running) {
    const hit = operation.machines.find(({ id, state }) => ids.has(id) && state !== "done");
    if (hit !== undefined) return [operation, hit.step];
  }
  const operation = running.find(({ machines }) =>
    machine === "" || machines.some(({ id }) => ids.has(id))
  );
  return operation && [operation, currentStepOf(operation)];
}

/** A fault for the failed machines that the server's explanation does not mention. */
function unexplained({ machines }: Operation, faults: readonly Fault[]): Fault[] {
  const explained = new Set(faults.map(({ step }) => step));
  const failed = machines.filter(({ state, step }) => state === "failed" && !explained.has(step));
  return [...Map.groupBy(failed, ({ step }) => step)].map(([step, some]) => ({
    step,
    obstacle: create(ObstacleSchema, {
      severity: "actionRequired",
      reason: some[0]?.text ?? "",
      nextStep: MachineReason.MachineUnhealthy.nextStep,
      machine: some[0]?.id ?? "",
      machineNames: some.map(({ name }) => name),
      count: some.length,
    }),
  }));
}

/** After a retry or a skip, the explanation still has the upgrade's failure for some seconds. */
function isOutdated({ code }: Obstacle, operations: readonly Operation[]): boolean {
  return code === UpgradeReason.TalosUpgradeFailed.code &&
    operations.some(({ kind, machines }) =>
      kind === "talos" && machines.every(({ state }) => state !== "failed")
    );
}

/** Puts each problem on the step that it stops. `others` are the problems that stop no operation. */
export function assignFaults(
  operations: readonly Operation[],
  problems: readonly Obstacle[],
  rows: ReadonlyMap<string, MachineRow>,
): { readonly operations: CheckedOperation[]; readonly others: Obstacle[] } {
  const marked = operations.map((operation) =>
    operation.isQueued ? operation : {
      ...operation,
      machines: operation.machines.map((one) => withCondition(operation, one, rows.get(one.id))),
    }
  );
  const located = problems.filter((obstacle) => !isOutdated(obstacle, marked))
    .map((obstacle) => ({ obstacle, place: locate(obstacle, marked) }));
  return {
    operations: marked.map((operation) => {
      const faults = located.flatMap(({ obstacle, place }) =>
        place?.[0] === operation ? [{ obstacle, step: place[1] }] : []
      );
      return { ...operation, faults: [...unexplained(operation, faults), ...faults] };
    }),
    others: located.flatMap(({ obstacle, place }) => place ? [] : [obstacle]),
  };
}
