// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The remedies that depend on the state of a cluster. The server turns each into the steps that fit
 * now, which may be none. The descriptions and the greatest losses here are for readers who have no
 * state, such as those of the manual.
 *
 * @module
 */

import { IF_REMOVED, INSTALL_DISK, MAY_FAIL_AGAIN, UNDONE } from "./losses.ts";
import { type Loss, NO_LOSS } from "./remedy.ts";

const PODS: Loss = { loss: "availability", loses: "the pods that stop, without a drain" };
const VOLUMES: Loss = { loss: "disk", loses: "the local volumes of that machine" };
const HOLD: Loss = { loss: "protection", loses: "that hold, so the waiting changes start" };

// deno-fmt-ignore
const DESCRIPTIONS = {
  // Machines
  powerOn: ["Power on a machine that is off, or restore its network connection.", NO_LOSS],
  restart: ["Reboot the machine, unless etcd's quorum needs it.", PODS],
  powerCycle: ["Power-cycle the machine. It boots with the previous configuration.", PODS],
  repairMachines: ["Power on a machine that is off. Otherwise fix what its diagnosis shows, such as its network, its time server or a failing component, or reboot it. Replace it only if it is lost for good.", IF_REMOVED],
  repairControlPlanes: ["Power on or reboot a control plane that is down. Replace it only while etcd has a quorum.", IF_REMOVED],
  repairSite: ["Power on the machines that are off. Replace them only if they are lost for good.", IF_REMOVED],
  lostReboot: ["If the console shows no boot, power the machine on.", NO_LOSS],
  restoreAddress: ["Give the machine its former address, and reboot it. Do not wipe or replace it. Recover etcd only if it has no quorum and the addresses cannot come back.", PODS],
  pinHostname: ["Give the machine its former host name, or keep the new one.", VOLUMES],
  confirmHardware: ["Confirm the new UUID, if you have moved the disk.", { loss: "protection", loses: "no data, but the new hardware gets the member's disk keys" }],
  bootFromDisk: ["Remove the boot media, and boot the machine from its disk.", NO_LOSS],
  reinstall: ["If it has no Talos installation, remove it from the cluster and add it again.", VOLUMES],
  selectInstallDisk: ["Select another install disk.", NO_LOSS],
  emptyDisk: ["Give the machine an empty disk.", { loss: "disk", loses: "the content of a disk that you erase" }],
  relieveNode: ["Delete or move the pods that use up the resource, or add capacity. The kubelet keeps a pressure condition for 5 more minutes. For NetworkUnavailable, restart the CNI pod.", PODS],
  endDrains: ["Let a drained machine run pods again, when its maintenance is over.", NO_LOSS],
  skipWorkers: ["Continue the rollout without a worker that is down.", { loss: "availability", loses: "its changes until you resume it; another machine may go down beside it" }],
  // Membership
  replaceMachines: ["If its disk is new or empty, replace the machine.", IF_REMOVED],
  replaceUnstable: ["If it cannot be repaired, replace the machine.", IF_REMOVED],
  continueReplacement: ["If its replacement waits, end that wait.", IF_REMOVED],
  cancelRemovals: ["If the machine is being removed, cancel that.", UNDONE],
  releaseLeaving: ["If the machine is being removed, force that.", VOLUMES],
  releaseAwaited: ["If that machine is being removed, force that.", VOLUMES],
  keepSurplus: ["Raise the size of the machine set.", UNDONE],
  addThirdControlPlane: ["With two control planes, add a third.", INSTALL_DISK],
  // etcd and restores
  regainQuorum: ["Power on the control planes that are down. If they are lost for good, recover etcd from a survivor, or restore a backup.", { loss: "data", loses: "after a recovery or a restore, the last writes and /var on every control plane" }],
  completeControlPlane: ["Bring these control planes back, or replace them.", VOLUMES],
  freeEtcdSpace: ["Compact and defragment etcd. If that frees no space, raise its quota.", { loss: "availability", loses: "each etcd member in turn" }],
  removeCorrupt: ["Remove the machine that the alarm names from the cluster, without a drain, and check its disk and memory. Then run `talosctl etcd alarm disarm`.", VOLUMES],
  resolveDifferences: ["Take back the machines that have joined since the backup, and decide about each cordoned node.", HOLD],
  confirmInstallations: ["Confirm the pending installations.", INSTALL_DISK],
  forgetMissing: ["If no control plane has joined since the backup, continue without the missing machines.", { loss: "protection", loses: "the etcd members and Nodes that have no machine" }],
  // Changes
  undoSuspects: ["Undo a change that has failed on the machine.", UNDONE],
  undoHeld: ["Undo the change of the config patch, or fix the patch.", UNDONE],
  undoBlockingPatches: ["Undo the change of the config patch.", UNDONE],
  undoWaitingConfig: ["Undo the change.", UNDONE],
  undoWaitingImage: ["Undo the change of the image.", UNDONE],
  undoTalos: ["Undo the Talos upgrade.", UNDONE],
  repairRegistry: ["If the machines cannot reach the registry or its mirror, repair that. Batuta retries the pull.", NO_LOSS],
  undoKubernetes: ["Undo the Kubernetes upgrade.", UNDONE],
  undoAny: ["Undo the unfinished change.", UNDONE],
  undoBreaking: ["Undo the change that breaks the workload.", UNDONE],
  undoFinishedUpgrade: ["Return to the earlier version, if the upgrade is the cause.", UNDONE],
  retryRolledBack: ["Try the change again once the machine has recovered, if the failure had another cause.", MAY_FAIL_AGAIN],
  retryUpgrade: ["Try the upgrade again, if the failure had another cause.", MAY_FAIL_AGAIN],
  alignVersions: ["If another tool has upgraded the machine, upgrade the cluster to that version, or return the machine to the cluster's.", { loss: "availability", loses: "each machine whose version changes, for one reboot" }],
  repairCanary: ["If the change was not the cause, repair the canary.", IF_REMOVED],
  repairAfterGate: ["Undo the change that has failed. If there is none, repair the machine.", IF_REMOVED],
  cancelReboots: ["Cancel the reboots.", UNDONE],
  approveRisks: ["Approve the risk, if you want its consequence.", { loss: "protection", loses: "the protection against this risk, and what its message names" }],
  endOverdue: ["Repair the awaited machine, or undo the operation.", IF_REMOVED],
  // Git
  correctCommit: ["Correct or revert the commit. After a change by hand, such as a replacement, commit that change too.", UNDONE],
  approveCommit: ["Approve the commit, if you want its consequences.", { loss: "data", loses: "what the status of the source lists" }],
  // Holds and drains
  liftHold: ["End the pause or the lock, or open a maintenance window.", HOLD],
  resumeRollouts: ["Resume the rollout.", HOLD],
  resumeMachines: ["Include a skipped machine in rollouts again.", HOLD],
  resumeStagedUpgrade: ["Resume the staged upgrade, when the cause of its stop has ended.", HOLD],
  undoStagedUpgrade: ["Undo the staged upgrade, or revert its commit.", UNDONE],
  skipFailedClusters: ["Leave a failed cluster out, and then resume the staged upgrade.", { loss: "change", loses: "the remaining steps and checks in that cluster" }],
  startRolloutsNow: ["Start only one of the waiting rollouts now.", HOLD],
  unblockDrain: ["End what keeps the pod or the volume on the node, which the message names.", NO_LOSS],
  rebootAnyway: ["Let each machine reboot when its drain times out.", { loss: "protection", loses: "the protection of the pods that cannot be evicted" }],
  skipFailedHooks: ["Continue without the hook.", { loss: "protection", loses: "the hook, until you reset the setting" }],
  deleteFailingPods: ["Delete a pod that crashes or fails its readiness probe, so that a new one starts.", NO_LOSS],
  retryReplicas: ["Resume the rollout, if a new replica has started since.", MAY_FAIL_AGAIN],
  acceptDowntime: ["Accept the workload's downtime, for this rollout only.", { loss: "protection", loses: "the workload's last ready replica" }],
  exemptFailing: ["Continue without waiting for the workload.", { loss: "protection", loses: "the workload's last ready replica, until you reset the setting" }],
} as const satisfies Record<string, readonly [string, Loss]>;

/** The name of a function in `server/view/remedies/advisors.ts`. */
export type AdvisorName = keyof typeof DESCRIPTIONS;

interface FittedRemedy {
  readonly advisor: AdvisorName;
  readonly description: string;
  readonly loss: Loss;
}

/** For the `remedies` of a reason. */
export const Fitted = Object.fromEntries(
  Object.entries(DESCRIPTIONS).map((
    [advisor, [description, loss]],
  ) => [advisor, { advisor, description, loss }]),
) as Readonly<Record<AdvisorName, FittedRemedy>>;
