// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The function behind each remedy that depends on the state.
 *
 * No remedy replaces a machine unless etcd has a quorum without it. None reboots a control plane
 * that the quorum needs, except with two control planes, where it says so.
 *
 * @module
 */

import { repairSite } from "./lost_site.ts";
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
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import {
  isSpecific,
  manualRemedy,
  NO_LOSS,
  type Remedy,
} from "../../../resources/reasons/remedy.ts";
import {
  approveRisks,
  cancelReboots,
  undoBlockingPatches,
  undoFinishedUpgrade,
  undoHeld,
  undoRemainingSettings,
  undoSuspects,
  undoUnfinished,
  undoWaiting,
} from "./changes.ts";
import { bootFromDisk, reinstall } from "./lost_config.ts";
import { alignVersions, repairRegistry, retryUpgrade } from "./versions.ts";
import { pinHostname } from "./renamed_node.ts";
import { approveCommit, correctCommit } from "./held_commits.ts";
import { relieveNode } from "./node_pressure.ts";
import { skipFailedClusters, undoStagedUpgrade } from "./staged_upgrades.ts";
import { adviseOverdue } from "./overdue.ts";
import { completeControlPlane, freeEtcdSpace, regainQuorum, removeCorrupt } from "./etcd.ts";
import { confirmInstallations, forgetMissing, resolveDifferences } from "./server_restore.ts";
import {
  rebootAnyway,
  resumeMachines,
  resumeRollouts,
  resumeStagedUpgrade,
  skipFailedHooks,
  startRolloutsNow,
} from "./guards.ts";
import {
  adviseLostReboot,
  confirmHardware,
  emptyDisk,
  endDrains,
  powerCycle,
  powerOn,
  repairControlPlanes,
  repairMachines,
  restart,
  restoreAddress,
  selectInstallDisk,
  skipWorkers,
} from "./machines.ts";
import { fixFailedChecks } from "./failed_checks.ts";
import {
  addThirdControlPlane,
  cancelRemovals,
  keepSurplus,
  releaseLeaving,
  replaceMachines,
} from "./membership.ts";
import { type Advisor, forNamed, type Situation } from "./situation.ts";
import { failsAfterRollback } from "./suspect_changes.ts";
import {
  acceptDowntime,
  deleteFailingPods,
  exemptFailing,
  retryReplicas,
  undoBreaking,
} from "./workloads.ts";
import {
  type DeclaredRemedy,
  FIX_HEALTH_CHECK,
  FIX_REFUSAL,
  RELAX_BUDGET,
  RETRY_PATCHES,
} from "../../../resources/reasons/advice.ts";
import { fillIn } from "../../../resources/reasons/declared_remedies.ts";
import type { AdvisorName } from "../../../resources/reasons/fitted_remedies.ts";

/** Lists all remedies of a situation's code. */
type ListRemedies = (situation: Situation) => Promise<Remedy[]>;

/** For a reason that wraps the cluster's hold. */
function liftHold(situation: Situation, list: ListRemedies): Remedy[] | Promise<Remedy[]> {
  const { reader, cluster } = situation;
  const hold = findHold(peekHolds(reader, cluster), "startOperation", { nowMs: reader.nowMs });
  return hold === undefined ? [] : list({ ...situation, code: hold.blocker.code });
}

/** For a machine whose replacement was requested: the remedies of the waits of its machine set. */
async function continueReplacement(situation: Situation, list: ListRemedies): Promise<Remedy[]> {
  const { reader, machines } = situation;
  const replaced = machines.find(({ flags }) => flags & MachineFlag.REPLACING);
  const set = replaced &&
    reader.peek(refOf(MachineSetNode, replaced.id))?.metadata.labels[LABEL_MACHINE_SET];
  if (set === undefined) return [];
  const ofSet = { ...situation, ref: refOf(MachineSet, set), machines: [], named: [] };
  const waits = listResources(reader, ControllerWait, { [LABEL_ITEM_ID]: set });
  return (await Array.fromAsync(waits, ({ spec: { code } }) => list({ ...ofSet, code })))
    .flat().filter(isSpecific);
}

/** If the failed canary needs no repair or has left, only an undo ends the wait. */
async function adviseFailedCanary(situation: Situation): Promise<Remedy[]> {
  const ofCanary = {
    ...situation,
    machines: situation.named.filter(({ cluster }) => cluster === situation.cluster),
  };
  const remedies = [...undoHeld(ofCanary), ...await repairMachines(ofCanary)];
  return remedies.length > 0 ? remedies : undoUnfinished(Kind.PATCH, Kind.SETTINGS)(situation);
}

/** A machine can fail a health check without a fault of its own, and with no change left to undo. */
async function adviseFailedGate(situation: Situation): Promise<Remedy[]> {
  const { reader, machines } = situation;
  const changed = machines.filter(({ id }) => !failsAfterRollback(reader, id));
  const remedies = [
    ...undoSuspects({ ...situation, machines: changed }),
    ...undoRemainingSettings(situation),
    ...await repairMachines(situation),
  ];
  const failsHealthCheck = machines.some(({ id }) => {
    const probes = [ConfigVerification, RebootVerification].flatMap((type) =>
      peekResource(reader, type, id)?.spec.probes ?? []
    );
    return probes.some((probe) =>
      hasFailed(probe) && (probe.kind === JOB || probe.test === HEALTH_CHECK)
    ) ||
      peekResource(reader, HealthGateFailure, id)?.spec.isOfCluster;
  });
  if (remedies.length > 0) return remedies;
  return failsHealthCheck
    ? [fillIn(FIX_HEALTH_CHECK, {}, machines.map(({ id }) => id))]
    : fixFailedChecks(situation, true);
}

/** A retry on a machine that its rollback has not repaired would only be rolled back again. */
function retryRolledBack({ reader, cluster, machines }: Situation): Remedy[] {
  const isBroken = machines.some(({ id, flags }) => {
    const rollback = peekResource(reader, ConfigRollback, id)?.spec;
    return rollback?.restored && !rollback.isComplete && !(flags & MachineFlag.READY);
  });
  return isBroken ? [] : [fillIn(RETRY_PATCHES, { cluster }, machines.map(({ id }) => id))];
}

/** A drain can be late for any blocker. Only a working kubelet ends a pod or detaches a volume. */
async function unblockDrain(situation: Situation, declared: DeclaredRemedy): Promise<Remedy[]> {
  const { reader, machines } = situation;
  const ids = machines.map(({ id }) => id);
  const blockers = ids.map((id) => peekResource(reader, MachineDisruption, id)?.spec.blockerCode);
  if (blockers.includes(RemovalReason.DrainBlockedByPDB.code)) {
    return [fillIn(RELAX_BUDGET, {}, ids)];
  }
  if (blockers.includes(RemovalReason.EvictionRefused.code)) return [fillIn(FIX_REFUSAL, {}, ids)];
  const repairs = await repairMachines(situation);
  return repairs.length > 0
    ? repairs
    : [manualRemedy(declared.description, "fixWorkload", NO_LOSS, machines)];
}

const OF_WORKLOADS = {
  acceptDowntime,
  deleteFailingPods,
  exemptFailing,
  retryReplicas,
  undoBreaking,
} as const;

/** Some advisors defer to the remedies of another code, which `list` finds. */
export function createAdvisors(
  list: ListRemedies,
): Readonly<Record<AdvisorName, Advisor>> {
  return {
    powerOn: forNamed(powerOn),
    restart: forNamed(restart),
    powerCycle,
    repairMachines: forNamed(repairMachines),
    repairControlPlanes,
    repairSite,
    lostReboot: adviseLostReboot,
    restoreAddress,
    pinHostname,
    confirmHardware,
    bootFromDisk,
    reinstall,
    selectInstallDisk,
    emptyDisk,
    relieveNode,
    endDrains: forNamed(endDrains),
    skipWorkers: forNamed(skipWorkers),
    replaceMachines,
    replaceUnstable: replaceMachines,
    continueReplacement: (situation) => continueReplacement(situation, list),
    cancelRemovals,
    releaseLeaving,
    releaseAwaited: forNamed(releaseLeaving),
    keepSurplus,
    addThirdControlPlane,
    regainQuorum,
    completeControlPlane,
    freeEtcdSpace,
    removeCorrupt,
    resolveDifferences,
    confirmInstallations,
    forgetMissing,
    undoSuspects: forNamed(undoSuspects),
    undoHeld: forNamed(undoHeld),
    undoBlockingPatches,
    undoWaitingConfig: undoWaiting(Kind.PATCH, Kind.SETTINGS),
    undoWaitingImage: undoWaiting(Kind.TALOS, Kind.IMAGE),
    undoTalos: undoUnfinished(Kind.TALOS, Kind.IMAGE),
    repairRegistry,
    undoKubernetes: undoUnfinished(Kind.KUBERNETES),
    undoAny: undoUnfinished(Kind.PATCH, Kind.SETTINGS, Kind.TALOS, Kind.IMAGE, Kind.KUBERNETES),
    undoFinishedUpgrade,
    retryRolledBack,
    retryUpgrade,
    alignVersions,
    repairCanary: adviseFailedCanary,
    repairAfterGate: adviseFailedGate,
    cancelReboots,
    approveRisks,
    correctCommit,
    approveCommit,
    endOverdue: adviseOverdue,
    liftHold: (situation) => liftHold(situation, list),
    resumeRollouts,
    resumeMachines: forNamed(resumeMachines),
    resumeStagedUpgrade,
    undoStagedUpgrade,
    skipFailedClusters,
    startRolloutsNow,
    unblockDrain: forNamed(unblockDrain),
    rebootAnyway: forNamed(rebootAnyway),
    skipFailedHooks,
    ...OF_WORKLOADS,
  };
}
