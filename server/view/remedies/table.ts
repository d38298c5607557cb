// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The remedies of each reason code. A code without an entry has only its next step.
 *
 * No remedy replaces a machine unless etcd has a quorum without it. None reboots a control plane
 * that the quorum needs, except with two control planes, where it says so.
 *
 * @module
 */

import { peekHolds } from "../../../controllers/shared/holds.ts";
import { RolloutChange_Kind as Kind } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import { hasFailed, HEALTH_CHECK, JOB } from "../../../controllers/safety/probes/results.ts";
import {
  ConfigVerification,
  RebootVerification,
} from "../../../resources/config/config_verification.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import type { BackupReason } from "../../../resources/reasons/backup.ts";
import type { ClusterReason } from "../../../resources/reasons/cluster.ts";
import type { ConfigReason } from "../../../resources/reasons/config.ts";
import type { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import type { EtcdReason } from "../../../resources/reasons/etcd.ts";
import type { JoinReason } from "../../../resources/reasons/join.ts";
import type { LastingReason } from "../../../resources/reasons/lasting.ts";
import type { MachineReason } from "../../../resources/reasons/machine.ts";
import type { OperationReason } from "../../../resources/reasons/operation.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import type { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import type { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import {
  type Loss,
  manualRemedy,
  type ManualStep,
  NO_LOSS,
  orderByLoss,
  type Remedy,
} from "../../../resources/reasons/remedy.ts";
import {
  approveRisks,
  cancelReboots,
  retry,
  undoBlockingPatches,
  undoFinishedUpgrade,
  undoHeld,
  undoSuspects,
  undoUnfinished,
  undoWaiting,
} from "./changes.ts";
import { adviseOverdue } from "./overdue.ts";
import { completeControlPlane, freeEtcdSpace, regainQuorum } from "./etcd.ts";
import {
  confirmInstallations,
  forgetMissing,
  readopt,
  resolveDifferences,
} from "./server_restore.ts";
import {
  approveWave,
  behindLock,
  openWindow,
  rebootAnyway,
  resumeAll,
  resumeCluster,
  resumeMachines,
  resumeRollouts,
  resumeStagedUpgrade,
  skipFailedHooks,
  startRolloutsNow,
  undoStagedUpgrade,
  unlockCluster,
} from "./guards.ts";
import {
  adviseLostReboot,
  confirmHardware,
  emptyDisk,
  endDrains,
  powerCycle,
  powerOn,
  readmit,
  repairControlPlanes,
  repairMachines,
  restart,
  restoreAddress,
  skipWorkers,
} from "./machines.ts";
import {
  addMachine,
  addThirdControlPlane,
  cancelRemovals,
  keepSurplus,
  releaseLeaving,
  replaceMachines,
} from "./membership.ts";
import { type Advisor, forNamed, type Situation } from "./situation.ts";
import { exemptFailing, undoBreaking } from "./workloads.ts";

type Code =
  | keyof typeof BackupReason
  | keyof typeof ClusterReason
  | keyof typeof ConfigReason
  | keyof typeof DisruptionReason
  | keyof typeof EtcdReason
  | keyof typeof JoinReason
  | keyof typeof LastingReason
  | keyof typeof MachineReason
  | keyof typeof OperationReason
  | keyof typeof RemovalReason
  | keyof typeof RiskReason
  | keyof typeof RolloutReason
  | keyof typeof StagedUpgradeReason
  | keyof typeof UpgradeReason;

/** A repair outside Batuta, which loses nothing. */
function fix(step: ManualStep, description: string): Advisor {
  return forNamed(({ machines }) => [manualRemedy(description, step, NO_LOSS, machines)]);
}

/** For a reason that wraps the cluster's hold. */
function liftHold(situation: Situation): Remedy[] | Promise<Remedy[]> {
  const { reader, cluster } = situation;
  const hold = findHold(peekHolds(reader, cluster), "startOperation", { nowMs: reader.nowMs });
  return hold === undefined ? [] : listRemedies({ ...situation, code: hold.blocker.code });
}

/** For a machine whose replacement was requested: the remedies of the waits of its machine set. */
async function continueReplacement(situation: Situation): Promise<Remedy[]> {
  const { reader, machines } = situation;
  const replaced = machines.find(({ flags }) => flags & MachineFlag.REPLACING);
  const set = replaced &&
    reader.peek(refOf(MachineSetNode, replaced.id))?.metadata.labels[LABEL_MACHINE_SET];
  if (set === undefined) return [];
  const ofSet = { ...situation, ref: refOf(MachineSet, set), machines: [], named: [] };
  const waits = listResources(reader, ControllerWait, { [LABEL_ITEM_ID]: set });
  return (await Array.fromAsync(waits, ({ spec: { code } }) => listRemedies({ ...ofSet, code })))
    .flat();
}

/** If the failed canary needs no repair or has left, only an undo ends the wait. */
async function adviseFailedCanary(situation: Situation): Promise<Remedy[]> {
  const ofCanary = {
    ...situation,
    machines: situation.named.filter(({ cluster }) => cluster === situation.cluster),
  };
  const remedies = [...undoHeld(ofCanary), ...await repairMachines(ofCanary)];
  return remedies.length > 0
    ? remedies
    : await undoUnfinished(Kind.PATCH, Kind.SETTINGS)(situation);
}

const fixHealthCheck = fix(
  "fixHealthCheck",
  "Repair the application or the storage that the health check tests.",
);

/** A machine can fail a health check without a fault of its own, and with no change left to undo. */
async function adviseFailedGate(situation: Situation): Promise<Remedy[]> {
  const { reader, machines } = situation;
  const remedies = [...undoSuspects(situation), ...await repairMachines(situation)];
  const failsHealthCheck = machines.some(({ id }) => {
    const probes = [ConfigVerification, RebootVerification].flatMap((type) =>
      peekResource(reader, type, id)?.spec.probes ?? []
    );
    return probes.some((probe) =>
      hasFailed(probe) && (probe.kind === JOB || probe.test === HEALTH_CHECK)
    ) ||
      peekResource(reader, HealthGateFailure, id)?.spec.isOfCluster;
  });
  return remedies.length === 0 && failsHealthCheck ? await fixHealthCheck(situation) : remedies;
}

function switchOffCopy({ machines }: Situation): Remedy[] {
  const description = "Switch off the machine that runs the copy of the disk, not the original.";
  const loss: Loss = { loss: "availability", loses: "the pods that run on the copy" };
  return [manualRemedy(description, "powerOff", loss, machines)];
}

const undoUpgrade = undoUnfinished(Kind.TALOS, Kind.IMAGE);
const AWAITED_MACHINE = [forNamed(endDrains), forNamed(undoSuspects), forNamed(repairMachines)];
const FAILED_CHECK = [
  fixHealthCheck,
  cancelRemovals,
];
const FORCED_DRAIN = [cancelRemovals, forNamed(rebootAnyway), releaseLeaving];
const relaxBudget = fix(
  "relaxPodDisruptionBudget",
  "Add replicas or capacity until the PodDisruptionBudget allows the eviction.",
);
const fixRefusal = fix("fixWorkload", "Fix the cause that the API server names.");
const fixBlocker = fix("fixWorkload", "Fix the cause that the message names.");

/** A drain can time out for any blocker. Only a working kubelet ends a pod or detaches a volume. */
async function adviseLateDrain(situation: Situation): Promise<Remedy[]> {
  const { reader, machines, named } = situation;
  const blockers = [...machines, ...named].map(({ id }) =>
    peekResource(reader, MachineDisruption, id)?.spec.blockerCode
  );
  if (blockers.includes(RemovalReason.DrainBlockedByPDB.code)) return relaxBudget(situation);
  if (blockers.includes(RemovalReason.EvictionRefused.code)) return fixRefusal(situation);
  const repairs = await forNamed(repairMachines)(situation);
  return repairs.length > 0 ? repairs : fixBlocker(situation);
}

const HELD_PATCH = [forNamed(undoHeld), retry("config")];
const RISKY_CONFIG = [undoWaiting(Kind.PATCH, Kind.SETTINGS), approveRisks];
const RISKY_IMAGE = [undoWaiting(Kind.TALOS, Kind.IMAGE), approveRisks];
const freeDisk = fix(
  "freeDiskSpace",
  "Free disk space on the machine: remove unused images or old logs, but no data of etcd or of a volume.",
);

const ADVISORS: { readonly [Name in Code]?: readonly Advisor[] } = {
  // Machines
  MachineDisconnected: [repairMachines, continueReplacement],
  MachinePoweredOff: [repairMachines, continueReplacement],
  MachineUnhealthy: [undoSuspects, repairMachines, continueReplacement],
  MachineRebooting: [adviseLostReboot],
  MachineReturned: [confirmHardware],
  MachineCopied: [switchOffCopy],
  NodeTokenMismatch: [readmit],
  HardwareMismatch: [readmit],
  ConfigLost: [
    fix("bootFromDisk", "Remove the boot media, and boot the machine from its disk."),
    replaceMachines,
    continueReplacement,
  ],
  ConfigRollbackOverdue: [powerCycle],
  NoInstallDisk: [emptyDisk],
  InstallDiskHasData: [emptyDisk, approveRisks],
  VarFillingUp: [freeDisk],
  RepairAbandoned: [forNamed(repairMachines)],
  RepairBlocked: [liftHold],

  // etcd and restores
  EtcdQuorumLost: [regainQuorum],
  EtcdRestoredWithoutMachines: [completeControlPlane],
  EtcdRestoreWaitingForMachines: [forNamed(powerOn)],
  EtcdPeerAddressChanged: [restoreAddress],
  EtcdNoSpace: [freeEtcdSpace],
  EtcdNearQuota: [freeEtcdSpace],
  EtcdDiskTooFull: [freeDisk],
  EtcdMemberUnhealthy: [repairControlPlanes, forNamed(releaseLeaving)],
  EtcdMemberWithoutMachine: [liftHold],
  EtcdQuorumAtRisk: [repairControlPlanes],
  LastHealthyApiServer: [repairControlPlanes],
  KubernetesAPIDown: [repairControlPlanes],
  ClusterDiffersAfterRestore: [resolveDifferences],
  MembersNotReadopted: [readopt],
  InstallationNotConfirmed: [confirmInstallations],
  EtcdNotFoundAfterRestore: [readopt, forgetMissing],
  WaitingForRestoreCheck: [powerOn, releaseLeaving],

  // Failed changes
  ProgressDeadlineExceeded: [adviseOverdue],
  HealthGateFailed: [adviseFailedGate],
  RolloutStopped: AWAITED_MACHINE,
  ChangeFailedOnCanary: [adviseFailedCanary],
  PatchRolledBack: HELD_PATCH,
  RollbackProposed: HELD_PATCH,
  PatchHeld: HELD_PATCH,
  PatchSuspected: [undoBlockingPatches],
  UpgradeSuspected: [
    fix("fixWorkload", "Repair the application, or adapt it to the upgrade."),
    undoFinishedUpgrade,
  ],
  InvalidConfigPatch: [undoBlockingPatches],
  InvalidConfig: [undoSuspects],
  TalosUpgradeFailed: [forNamed(undoSuspects), retry("talos"), forNamed(repairMachines)],
  TalosUpgradeStalled: [forNamed(restart), forNamed(repairMachines)],
  UpgradeNotPossible: [addThirdControlPlane, undoUpgrade],
  SchematicUnavailable: [undoUpgrade],
  InstallerPullFailed: [
    fix("fixRegistry", "Make the installer image available to the machine."),
    undoUpgrade,
  ],
  KubernetesUpgradeFailed: [undoUnfinished(Kind.KUBERNETES)],
  RebootStalled: [cancelReboots, adviseFailedGate],

  // Changes that would do harm
  FirewallBlocksCluster: RISKY_CONFIG,
  FirewallBlocksWorkload: RISKY_CONFIG,
  FirewallBlocksServer: RISKY_CONFIG,
  ImmutableSettingChanged: RISKY_CONFIG,
  NodeIdentityChanged: RISKY_CONFIG,
  VolumeRemoved: RISKY_CONFIG,
  ExtensionConfigRemoved: RISKY_CONFIG,
  EndpointUnreachable: RISKY_CONFIG,
  TaintEvictsPods: RISKY_CONFIG,
  WorkloadWithoutRoom: RISKY_CONFIG,
  ImageLosesExtensions: RISKY_IMAGE,
  ImageLosesArguments: RISKY_IMAGE,
  OverlayChanged: RISKY_IMAGE,
  CustomInstallerReplaced: RISKY_IMAGE,
  SecureBootSignerChanged: RISKY_IMAGE,

  // Changes that wait
  ClusterPaused: [resumeCluster],
  AllClustersPaused: [resumeAll],
  RolloutPaused: [resumeRollouts],
  ClusterLocked: [unlockCluster],
  MachineLocked: [forNamed(resumeMachines)],
  OutsideMaintenanceWindow: [startRolloutsNow, openWindow],
  StagedChangeStopped: [resumeStagedUpgrade],
  StagedUpgradeStopped: [resumeStagedUpgrade, undoStagedUpgrade],
  StagedUpgradePaused: [resumeStagedUpgrade],
  StagedUpgradeNeedsApproval: [approveWave],
  MachineDrained: [endDrains],
  MachineOutOfService: [endDrains],
  DrainUsesBudget: [forNamed(endDrains), forNamed(skipWorkers)],
  DisruptionBudgetExhausted: AWAITED_MACHINE,
  UpgradeWaitsForMachine: AWAITED_MACHINE,
  KubernetesUpgradeBlocked: [...AWAITED_MACHINE, forNamed(resumeMachines)],
  CARotationBlocked: [...AWAITED_MACHINE, forNamed(resumeMachines)],
  HealthCheckFailed: FAILED_CHECK,
  UpgradeCheckFailed: FAILED_CHECK,
  HookFailed: [fix("fixHook", "Fix the error of the hook's Job."), skipFailedHooks],
  ReplicaNotReady: [
    fix("fixWorkload", "Fix the error of the pod."),
    cancelRemovals,
    undoUnfinished(Kind.PATCH, Kind.SETTINGS, Kind.TALOS, Kind.IMAGE, Kind.KUBERNETES),
    exemptFailing,
  ],
  ChangeBreaksWorkload: [undoBreaking, exemptFailing],
  DrainBlockedByPDB: [relaxBudget, ...FORCED_DRAIN],
  DrainTimedOut: [adviseLateDrain, ...FORCED_DRAIN],
  EvictionRefused: [fixRefusal, ...FORCED_DRAIN],

  // Membership
  NotEnoughMachines: [addMachine],
  MachineSetOversized: [keepSurplus],
  RemovalBlocked: [forNamed(powerOn), releaseLeaving],
  RemovalTimedOut: [powerOn, restart, releaseLeaving],
};

const BY_CODE: ReadonlyMap<string, readonly Advisor[]> = new Map([
  ...Object.keys(RiskReason).map((code) => [code, [approveRisks]] as const),
  ...Object.entries(ADVISORS),
]);

/** The remedies that apply now, from the least loss to the most. */
export async function listRemedies(situation: Situation): Promise<Remedy[]> {
  const remedies: Remedy[] = [];
  for (const advisor of BY_CODE.get(situation.code) ?? []) {
    remedies.push(...await advisor(situation));
  }
  if (remedies.length === 0 && situation.isOverdue) {
    remedies.push(...await adviseOverdue(situation));
  }
  return remedies.length === 0 ? [] : orderByLoss(behindLock(situation, orderByLoss(remedies)));
}
