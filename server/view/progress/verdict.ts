// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sums an operation up: the order of its machines, its phase, its blocker and its headline. @module */

import { listedNames } from "../../../lib/base/words.ts";
import type {
  Operation,
  Operation_Machine as MachineProgress,
} from "../../../proto/gen/batuta/progress_pb.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import { findHold, isPause } from "../../../resources/maintenance/hold.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ProgressDeadlineStatus } from "../../../resources/rollout/rollout.ts";
import { isOverdue } from "../explain/overdue.ts";
import { rank } from "../explain/problems.ts";
import { counted } from "../preview/context.ts";
import { addChecks } from "./checks.ts";
import { isUndoing, subjectOf } from "./configs.ts";
import { codesOf } from "../../../lib/base/reason.ts";
import { blockerOf, type ProgressFacts } from "./operation.ts";
import {
  hasOtherDrift,
  listExternalVersions,
} from "../../../controllers/safety/config_risk/external_upgrade.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { findOwnWait, OF_FAILED_MACHINE } from "./waits.ts";
import { peekHolds } from "../../../controllers/shared/holds.ts";

/** A user's decisions. They are read from the cluster, because a wait for them may not exist yet. */
const HOLDS = codesOf(
  RolloutReason.ClusterPaused,
  RolloutReason.AllClustersPaused,
  RolloutReason.RolloutPaused,
  RolloutReason.ClusterLocked,
  RolloutReason.OutsideMaintenanceWindow,
);

/** The faults that can stop a rollout. Others, such as an unready machine, may be what it fixes. */
const STOPPING = codesOf(
  ...[ConfigReason, DisruptionReason, RiskReason, RolloutReason, UpgradeReason]
    .flatMap((group) => Object.values<{ code: string }>(group)),
  EtcdReason.EtcdQuorumAtRisk,
  MachineReason.MachineDisconnected,
  MachineReason.MachinePoweredOff,
  OperationReason.CARotationBlocked,
  OperationReason.KubernetesUpgradeBlocked,
  OperationReason.KubernetesUpgradeFailed,
  OperationReason.PodRestartStalled,
  RemovalReason.DrainBlockedByPDB,
  RemovalReason.DrainTimedOut,
  RemovalReason.EvictionRefused,
);

const ORDER: Readonly<Record<string, number>> = {
  verifying: 1,
  applying: 2,
  queued: 3,
  skipped: 4,
};

/** Within a set, the slots go to the machines in the order of their IDs. */
function sortMachines({ kind, machines }: Operation): void {
  const planesFirst = kind === "config" ? 0 : 1;
  const startOf = ({ phase, sinceMs }: MachineProgress) => phase === "queued" ? 0 : sinceMs;
  machines.sort((a, b) =>
    Number(b.isCanary) - Number(a.isCanary) || (ORDER[a.phase] ?? 0) - (ORDER[b.phase] ?? 0) ||
    startOf(a) - startOf(b) ||
    planesFirst * (Number(b.isControlPlane) - Number(a.isControlPlane)) ||
    (a.id < b.id ? -1 : 1)
  );
}

function isRolledBack({ phase }: MachineProgress): boolean {
  return phase === "rolled-back" || phase === "rolling-back";
}

function isActive({ phase }: MachineProgress): boolean {
  return phase === "applying" || phase === "verifying";
}

/** The fault of a machine that has failed. Its wait may not be published yet. */
function findFailure(failed: MachineProgress, faults: readonly Obstacle[]): Obstacle {
  const own = faults.filter(({ machine, refs }) =>
    machine === failed.id || refs.some(({ id }) => id === failed.id)
  );
  const isOfRollback = ({ code }: Obstacle) => code === RolloutReason.PatchRolledBack.code;
  const found = isRolledBack(failed) ? own.find(isOfRollback) : own.find((one) => one.needsPerson);
  const { code } = isRolledBack(failed)
    ? RolloutReason.PatchRolledBack
    : failed.step === 0
    ? MachineReason.MachineUnhealthy
    : RolloutReason.HealthGateFailed;
  return found ?? blockerOf({ code, severity: "actionRequired", message: failed.text }, failed);
}

/** While a machine is being changed, only its own fault stops the operation. */
function findBlocker(
  facts: ProgressFacts,
  { kind, machines }: Operation,
  faults: readonly Obstacle[],
) {
  const ownCodes = new Set(
    machines.filter((one) => isActive(one) && one.state === "blocked")
      .map(({ id }) => findOwnWait(facts, kind, id)?.code),
  );
  const active = new Set(machines.filter(isActive).map(({ id }) => id));
  const open = new Set(machines.flatMap(({ id, phase }) => phase === "skipped" ? [] : id));
  return faults.find(({ code, machine, refs }) => {
    if (!isRollout(kind)) return true;
    if (!STOPPING.has(code) && !ownCodes.has(code)) return false;
    if (OF_FAILED_MACHINE.has(code) || HOLDS.has(code)) return false;
    if (code === RolloutReason.MachineLocked.code && kind !== "reboot") return false;
    // These operations have a machine in its turn while they wait for another.
    if (machine === "" && (kind === "kubernetes" || kind === "rotation")) return true;
    const subjects = active.size > 0 ? active : open;
    return refs.some(({ id }) => subjects.has(id)) || machine === "" && active.size === 0;
  });
}

/** Whether the fault is a drift that the Kubernetes upgrade ends, because it has the same version. */
function endsWithUpgrade({ state, cluster }: ProgressFacts, { code, machine }: Obstacle): boolean {
  if (code !== RiskReason.ConfigDrift.code) return false;
  const status = peekResource(state, ClusterMachineConfigStatus, machine)?.spec;
  return status !== undefined && !hasOtherDrift(status) &&
    listExternalVersions(status).every(([, version]) => version === cluster.spec.kubernetesVersion);
}

function findVerdict(
  facts: ProgressFacts,
  operation: Operation,
): Pick<Operation, "phase" | "obstacle" | "needsPerson"> {
  const { state, cluster: { metadata }, nowMs } = facts;
  const { kind, machines, steps, isQueued, phase } = operation;
  if (isQueued || phase === "watching") return { phase: phase || "queued", needsPerson: false };
  if (operation.obstacle) return { phase, obstacle: operation.obstacle, needsPerson: true };
  const faults = steps.flatMap((step) => step.faults)
    .filter((fault) => kind !== "kubernetes" || !endsWithUpgrade(facts, fault)).sort((a, b) =>
      rank(b) - rank(a)
    );
  const failed = machines.find(isRolledBack) ?? machines.find((one) => one.phase === "failed");
  if (failed !== undefined) {
    const phase = isRolledBack(failed) ? "rolled-back" : "failed";
    return { phase, obstacle: findFailure(failed, faults), needsPerson: true };
  }
  const hold = findHold(peekHolds(state, metadata.id), "start", {
    nowMs,
    operation: isRollout(kind) ? kind : undefined,
  });
  const obstacle = findBlocker(facts, operation, faults);
  const isIdle = !machines.some(isActive);
  // A machine finishes its step, but the pause already holds the next. An undo can pass a pause.
  const holdsNext = isPause(hold) && machines.some((one) => one.phase === "queued") &&
    !isUndoing(facts, operation.rollouts);
  if (hold && isRollout(kind) && (isIdle || holdsNext) && !obstacle?.needsPerson) {
    const needsPerson = isIdle && hold.untilMs === undefined;
    return { phase: "paused", obstacle: blockerOf(hold.blocker), needsPerson };
  }
  if (obstacle === undefined) return { phase: "progressing", needsPerson: false };
  const { code, needsPerson } = obstacle;
  return { phase: HOLDS.has(code) ? "paused" : "blocked", obstacle, needsPerson };
}

const SUBJECTS: Readonly<Record<string, string>> = {
  talos: "The Talos upgrade",
  kubernetes: "The Kubernetes upgrade",
  reboot: "The reboot",
  rotation: "The CA rotation",
};

/** What has happened to the machines that have not failed. */
function describeOthers(machines: readonly MachineProgress[]): string {
  const untouched = machines.filter(({ phase }) => phase === "queued" || phase === "skipped");
  const changed = machines.filter(({ phase }) => phase === "done" || phase === "verifying");
  // Such a machine may be waiting for its drain.
  const started = machines.filter(({ phase }) => phase === "applying");
  const are = ({ length }: readonly unknown[]) => length === 1 ? "is" : "are";
  if (changed.length + started.length === 0) {
    const others = untouched.length === 1 ? "machine" : counted(untouched);
    return untouched.length === 0 ? "" : `; the other ${others} ${are(untouched)} untouched`;
  }
  const rest = untouched.length === 0
    ? ""
    : `, and ${untouched.length} ${are(untouched)} untouched`;
  const have = changed.length === 1 ? "has" : "have";
  if (started.length === 0) {
    return `; ${counted(changed, "other machine")} ${have} the change${rest}`;
  }
  const mayHave = changed.length === 0
    ? `${counted(started, "other machine")} may have the change`
    : `${counted(changed, "other machine")} ${have} the change, ${started.length} may have it`;
  return `; ${mayHave}${rest}`;
}

function headlineOf(facts: ProgressFacts, operation: Operation): string {
  const { kind, title, summary, phase, machines, obstacle } = operation;
  const subject = kind === "config"
    ? subjectOf(facts, operation).replace(/^./, (first) => first.toUpperCase())
    : SUBJECTS[kind] ?? title;
  const named = (some: readonly MachineProgress[]) => listedNames(some.map(({ name }) => name));
  // The steps of these kinds change every machine several times.
  const others = ["config", "talos", "reboot"].includes(kind) ? describeOthers(machines) : "";
  const who = obstacle?.machineNames.length === 1 ? obstacle.machineNames[0] : undefined;
  const general = obstacle?.reason;
  const reason = general?.replace(/^the machine\b/, (words) => who ?? words);
  switch (phase) {
    case "rolled-back": {
      const verb = machines.some((one) => one.phase === "rolling-back") ? "is being" : "was";
      return `${subject} ${verb} rolled back on ${named(machines.filter(isRolledBack))}${others}`;
    }
    case "failed": {
      const failed = machines.filter((one) => one.phase === "failed");
      return `${subject} has failed on ${named(failed)}${others}`;
    }
    case "blocked":
      return `${subject} is blocked: ${reason}`;
    case "paused":
      return `${subject} waits: ${reason}`;
    case "watching":
      return `${subject} is rolled out to ${
        counted(machines.filter((one) => one.phase === "done"))
      }, and is watched for late failures`;
    default:
      return `${title}: ${summary}`;
  }
}

/** An operation that has exceeded its progress deadline needs a person, whatever it waits for. */
function markOverdue(
  { state, cluster: { metadata } }: ProgressFacts,
  operation: Operation,
  problems: readonly Obstacle[],
): void {
  const { kind, phase, rollouts } = operation;
  const timers = peekResource(state, ProgressDeadlineStatus, metadata.id)?.spec.operations ?? [];
  const isLate = timers.some((timer) =>
    timer.isExceeded && timer.kind === kind &&
    (!isRollout(kind) || rollouts.includes(timer.rollout))
  );
  const cause = problems.find(({ symptoms }) => symptoms.some(isOverdue)) ??
    problems.find(isOverdue);
  if (!isLate || cause === undefined || phase === "watching") return;
  operation.isDeadlineExceeded = operation.needsPerson = true;
  if (phase === "failed" || phase === "rolled-back") return;
  operation.obstacle = phase === "blocked" ? operation.obstacle : cause;
  operation.phase = "blocked";
}

/** Completes an operation whose faults are assigned. `problems` are all those of its cluster. */
export function conclude(
  facts: ProgressFacts,
  operation: Operation,
  problems: readonly Obstacle[] = [],
): void {
  if (isRollout(operation.kind)) sortMachines(operation);
  Object.assign(operation, findVerdict(facts, operation));
  markOverdue(facts, operation, problems);
  operation.detail = withHostNames(operation.detail, (id) => facts.rows.get(id)?.name);
  operation.headline = headlineOf(facts, operation);
  if (operation.kind === "config" && operation.obstacle && operation.phase !== "paused") {
    operation.title = `Rollout of ${subjectOf(facts, operation)}`;
  }
  if (operation.phase !== "watching") addChecks(facts, operation);
}
