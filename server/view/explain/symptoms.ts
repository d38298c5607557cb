// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides which findings are only symptoms of another finding. @module */

import { codesOf } from "../../../lib/base/reason.ts";
import { ServerReason } from "../../../resources/reasons/server.ts";
import { serverCauseFinder } from "./server_causes.ts";
import { EngineReason } from "../../../lib/cosi/reasons.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { JoinReason } from "../../../resources/reasons/join.ts";
import { KubernetesReason } from "../../../resources/reasons/kubernetes.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { isConnected, type Row } from "../fleet/row.ts";
import type { Cause } from "./explanation.ts";
import { findStall, isOverdue } from "./overdue.ts";

/** The faults that say why a machine is down. */
const SPECIFIC_FAULTS = codesOf(
  ...Object.values(JoinReason).filter(({ severity }) => severity === "actionRequired"),
  EtcdReason.EtcdDataLost,
  ConfigReason.ConfigLost,
  ConfigReason.ConfigRollbackOverdue,
  LastingReason.EtcdPeerAddressChanged,
  RolloutReason.NodeRenamed,
  RolloutReason.PatchRolledBack,
  RolloutReason.RollbackProposed,
);
/** A machine has failed in an operation, which may or may not be the cause. */
const OPERATION_FAULTS = codesOf(
  RolloutReason.HealthGateFailed,
  UpgradeReason.TalosUpgradeFailed,
  UpgradeReason.TalosUpgradeStalled,
  DisruptionReason.RebootStalled,
);
/** These only say that a machine is down. */
const GENERAL_FAULTS = codesOf(
  MachineReason.MachinePoweredOff,
  MachineReason.MachineDisconnected,
  MachineReason.MachineUnhealthy,
);
/** Of the faults of one machine, the first in this order is the cause. */
const MACHINE_FAULTS = [...SPECIFIC_FAULTS, ...OPERATION_FAULTS, ...GENERAL_FAULTS];

/** These follow from the fault of a machine that they name, or else of their own machine. */
const WAITS_FOR_MACHINE = codesOf(
  MachineReason.MachineNotReady,
  MachineReason.TalosAPIUnreachable,
  EngineReason.TargetStillUnreachable,
  DisruptionReason.DisruptionBudgetExhausted,
  DisruptionReason.WaitingForDisruptionBudget,
  OperationReason.CARotationBlocked,
  OperationReason.KubernetesUpgradeBlocked,
  OperationReason.RepairAbandoned,
  RemovalReason.RemovalBlocked,
  RolloutReason.ChangeFailedOnCanary,
  RolloutReason.RolloutStopped,
  RolloutReason.WaitingForCanary,
  RolloutReason.WaitingForHealthyMachine,
  RolloutReason.WaitingForRolloutSlot,
  UpgradeReason.UpgradeWaitsForMachine,
  UpgradeReason.WaitingForUpgradeOrder,
);
/** These follow from the fault of any control plane. */
const WAITS_FOR_CONTROL_PLANE = codesOf(
  ClusterReason.KubernetesAPIDown,
  EtcdReason.EtcdMemberUnhealthy,
  EtcdReason.EtcdQuorumAtRisk,
  EtcdReason.WaitingForEtcd,
  RolloutReason.LastHealthyApiServer,
);
/** These also appear when etcd takes no writes. */
const NEEDS_ETCD = codesOf(
  DisruptionReason.CordonUnknown,
  DisruptionReason.HealthCheckFailed,
  DisruptionReason.HookFailed,
  KubernetesReason.ManifestsFailed,
  RemovalReason.DrainTimedOut,
  RemovalReason.EvictionRefused,
  UpgradeReason.UpgradeCheckFailed,
);
const FOLLOWS_QUORUM_LOSS: ReadonlySet<string> = new Set([
  ...OPERATION_FAULTS,
  ...GENERAL_FAULTS,
  ...WAITS_FOR_MACHINE,
  ...WAITS_FOR_CONTROL_PLANE,
  ...NEEDS_ETCD,
  ...codesOf(
    BackupReason.EtcdBackupFailed,
    EngineReason.RepeatedFailure,
    OperationReason.RepairBlocked,
    RemovalReason.RemovalTimedOut,
  ),
]);

/** These follow from a backup location that fails. */
const NEEDS_BACKUP_LOCATION = codesOf(
  BackupReason.BackupLocationUnavailable,
  BackupReason.EtcdBackupFailed,
  BackupReason.ServerBackupFailed,
);

/** These follow from a commit that is held. */
const REVERTS = codesOf(GitSourceReason.GitUpgradeReverted, GitSourceReason.GitChangeReverted);

/** These blame a change only for its time, which says less than a full disk. */
const SUSPICIONS = codesOf(RolloutReason.PatchSuspected, RolloutReason.UpgradeSuspected);

const NO_ANSWER = codesOf(
  MachineReason.TalosAPIUnreachable,
  MachineReason.MachineNotReady,
  EngineReason.TargetStillUnreachable,
);

const UNREADINESS = codesOf(MachineReason.MachineNotReady, MachineReason.MachineUnhealthy);

/** Drift explains these if it has begun shortly before them. */
const FOLLOWS_DRIFT = codesOf(
  MachineReason.MachineNotReady,
  MachineReason.MachineUnhealthy,
  RolloutReason.HealthGateFailed,
);
/** Drift that a machine has survived for this long is not the cause of its failure. */
const DRIFT_EFFECT_MS = 15 * 60_000;
/** The server may notice a failure a little earlier than the drift that caused it. */
const DRIFT_DELAY_MS = 60_000;

/** The findings of one cluster that can have symptoms. */
interface Candidates {
  readonly all: readonly Cause[];
  readonly byCode: ReadonlyMap<string, Cause>;
  readonly byMachine: ReadonlyMap<string, Cause>;
  /** By code. */
  readonly ofMachines: ReadonlyMap<string, readonly Cause[]>;
  /** By machine. */
  readonly drifts: ReadonlyMap<string, Cause>;
  readonly lasting: ReadonlyMap<string, Cause>;
  readonly ofControlPlane: Cause | undefined;
}

/** Sets `causedBy` in each symptom. A cause is no symptom itself, and is of the cluster or the server. */
export function linkSymptoms<C extends Cause>(all: readonly C[]): C[] {
  const byCluster = new Map<string | undefined, Candidates>();
  for (const [cluster, causes] of Map.groupBy(all, ({ cluster }) => cluster)) {
    if (cluster) byCluster.set(cluster, candidatesOf(causes));
  }
  const findServerCause = serverCauseFinder(all);
  const findLocationFault = locationFaultFinder(all, ({ reason }) => reason.code);
  return all.map((finding) => {
    const candidates = byCluster.get(finding.cluster);
    const nearest = findLocationFault(finding) ??
      (candidates && findRootCause(finding, candidates));
    return { ...finding, causedBy: findServerCause(nearest ?? finding) ?? nearest };
  });
}

/** All clusters share the server's backup location, and each reports its fault too. */
export function locationFaultFinder<F extends Pick<Cause, "cluster">>(
  all: readonly F[],
  codeOf: (finding: F) => string,
): (finding: F) => F | undefined {
  const faults = all.filter((one) => codeOf(one) === BackupReason.BackupLocationUnavailable.code);
  return (finding) => {
    const fault = faults.find(({ cluster }) => !cluster) ??
      faults.find(({ cluster }) => cluster === finding.cluster);
    return fault !== finding && NEEDS_BACKUP_LOCATION.has(codeOf(finding)) ? fault : undefined;
  };
}

function findRootCause(finding: Cause, candidates: Candidates): Cause | undefined {
  const direct = findCause(finding, candidates) ?? findOriginal(finding, candidates);
  return direct && (findRootCause(direct, candidates) ?? direct);
}

/** The wait of a cluster or a machine set can repeat that of a machine. */
function findOriginal(copy: Cause, { ofMachines }: Candidates): Cause | undefined {
  const { machine, reason: { code, message }, named = [] } = copy;
  if (machine !== undefined) return undefined;
  const same = ofMachines.get(code) ?? [];
  // Any controller can fail with these codes, each for a cause of its own.
  if (code in EngineReason) return same.find(({ reason }) => reason.message === message);
  const isNamed = ({ id }: Row): boolean => named.some((each) => each.id === id);
  return same.find((each) =>
    named.length === 0 || [each.machine ?? [], each.named ?? []].flat().some(isNamed)
  );
}

function candidatesOf(causes: readonly Cause[]): Candidates {
  const orderOf = ({ reason }: Cause): number => MACHINE_FAULTS.indexOf(reason.code);
  const faults = causes.filter((cause) => orderOf(cause) >= 0)
    .sort((a, b) => orderOf(a) - orderOf(b));
  return {
    all: causes,
    byCode: new Map(causes.map((cause) => [cause.reason.code, cause])),
    byMachine: new Map(faults.toReversed().map((fault) => [fault.ref.id, fault])),
    ofMachines: Map.groupBy(causes.filter(({ machine }) => machine), ({ reason }) => reason.code),
    drifts: new Map(
      causes.filter(({ reason }) => reason.code === RiskReason.ConfigDrift.code)
        .map((drift) => [drift.ref.id, drift]),
    ),
    lasting: new Map(
      causes.filter((cause) => cause.explainsUnreadiness).reverse().map((one) => [one.ref.id, one]),
    ),
    ofControlPlane: faults.find(({ machine }) => machine && isControlPlane(machine)),
  };
}

function findCause(finding: Cause, candidates: Candidates): Cause | undefined {
  const { reason: { code }, ref, named = [] } = finding;
  const { byCode, byMachine, ofControlPlane } = candidates;
  if (isOverdue(finding.reason)) return findStall(finding, candidates.all);
  const lasting = UNREADINESS.has(code) ? candidates.lasting.get(ref.id) : undefined;
  if (lasting !== undefined) return lasting;
  if (REVERTS.has(code)) return candidates.all.find(({ isHeldCommit }) => isHeldCommit);
  if (SUSPICIONS.has(code)) {
    return candidates.ofMachines.get(LastingReason.VarFillingUp.code)?.find((full) =>
      full.explainsUnreadiness && [ref, ...named].some(({ id }) => id === full.ref.id)
    );
  }
  const quorumLoss = byCode.get(EtcdReason.EtcdQuorumLost.code);
  if (quorumLoss !== undefined && followsFromQuorumLoss(finding)) return quorumLoss;
  const lost = byCode.get(ServerReason.ClusterUnreachable.code);
  if (lost !== undefined && followsFromLostContact(finding)) return lost;
  const drift = candidates.drifts.get(ref.id);
  if (drift !== undefined && followsFromDrift(finding, drift)) return drift;
  if (NEEDS_ETCD.has(code)) return byCode.get(EtcdReason.EtcdNoSpace.code);
  if (WAITS_FOR_CONTROL_PLANE.has(code)) {
    return ofControlPlane ?? findSilentControlPlane(finding, candidates);
  }
  const own = byMachine.get(ref.id);
  const awaited = (named.length > 0 ? named : [ref]).flatMap(({ id }) => byMachine.get(id) ?? []);
  if (WAITS_FOR_MACHINE.has(code)) return awaited[0];
  if (code === RolloutReason.PatchHeld.code) return awaited.find(isRollback);
  if (OPERATION_FAULTS.has(code) && own?.reason.code === RolloutReason.NodeRenamed.code) return own;
  if (!GENERAL_FAULTS.has(code)) return undefined;
  // Without a load balancer, no machine of the cluster gets a configuration.
  const noPort = byCode.get(ClusterReason.LoadBalancerPortsExhausted.code);
  if (noPort !== undefined && code === MachineReason.MachineUnhealthy.code) return noPort;
  // A rollback is reported for days, and the machine may fail again for another reason.
  if (own !== undefined && own.reason.code !== code && !isRollback(own)) return own;
  const restore = byCode.get(BackupReason.EtcdRestoredWithoutMachines.code);
  return restore?.named?.some(({ id }) => id === ref.id) ? restore : undefined;
}

/** The machine that waits for the quorum is healthy, and must not lead while another one does not answer. */
function findSilentControlPlane({ reason, ref }: Cause, { all }: Candidates): Cause | undefined {
  if (reason.code !== EtcdReason.EtcdQuorumAtRisk.code) return undefined;
  return all.find(({ machine, reason: { code } }) =>
    machine && machine.id !== ref.id && isControlPlane(machine) && NO_ANSWER.has(code)
  );
}

function followsFromQuorumLoss({ reason, machine, named = [] }: Cause): boolean {
  const isAboutLostWorker = machine !== undefined && named.length === 0 &&
    !isControlPlane(machine) && !isConnected(machine);
  if (isAboutLostWorker) return false;
  return reason.severity === "progress" || FOLLOWS_QUORUM_LOSS.has(reason.code);
}

/** A failed operation and a machine that is off are known, and keep their own advice. */
function followsFromLostContact({ reason: { code, severity } }: Cause): boolean {
  if (OPERATION_FAULTS.has(code) || code === MachineReason.MachinePoweredOff.code) return false;
  return severity === "progress" || FOLLOWS_QUORUM_LOSS.has(code);
}

function followsFromDrift({ reason, sinceMs }: Cause, drift: Cause): boolean {
  if (!FOLLOWS_DRIFT.has(reason.code) || !sinceMs || !drift.sinceMs) return false;
  return sinceMs >= drift.sinceMs - DRIFT_DELAY_MS && sinceMs <= drift.sinceMs + DRIFT_EFFECT_MS;
}

function isRollback({ reason: { code } }: Cause): boolean {
  return code === RolloutReason.PatchRolledBack.code ||
    code === RolloutReason.RollbackProposed.code;
}

function isControlPlane({ flags }: Row): boolean {
  return (flags & MachineFlag.CONTROL_PLANE) !== 0;
}
