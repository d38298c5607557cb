// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The remedies that depend on the state of a cluster. The server turns each into the steps that fit
 * now, which may be none. The descriptions here are for readers who have no state, such as those of
 * the manual.
 *
 * @module
 */

// deno-fmt-ignore
const DESCRIPTIONS = {
  // Machines
  powerOn: "Power on a machine that is off, or restore its network connection.",
  restart: "Reboot the machine, unless etcd's quorum needs it.",
  powerCycle: "Power-cycle the machine. It boots with the previous configuration.",
  repairMachines: "Power on a machine that is off. Otherwise fix what its diagnosis shows, such as its network, its time server or a failing component, or reboot it. Replace it only if it is lost for good.",
  repairControlPlanes: "Power on or reboot a control plane that is down. Replace it only while etcd has a quorum.",
  repairSite: "Power on the machines that are off. Replace them only if they are lost for good.",
  lostReboot: "If the console shows no boot, power the machine on.",
  restoreAddress: "Give the machine its former address, and reboot it. Do not wipe or replace it. Recover etcd only if it has no quorum and the addresses cannot come back.",
  confirmHardware: "Confirm the new UUID, if you have moved the disk.",
  bootFromDisk: "Remove the boot media, and boot the machine from its disk.",
  reinstall: "If it has no Talos installation, remove it from the cluster and add it again.",
  selectInstallDisk: "Select another install disk.",
  emptyDisk: "Give the machine an empty disk.",
  relieveNode: "Delete or move the pods that use up the resource, or add capacity. The kubelet keeps a pressure condition for 5 more minutes. For NetworkUnavailable, restart the CNI pod.",
  endDrains: "Let a drained machine run pods again, when its maintenance is over.",
  skipWorkers: "Continue the rollout without a worker that is down.",
  // Membership
  replaceMachines: "If its disk is new or empty, replace the machine.",
  replaceUnstable: "If it cannot be repaired, replace the machine.",
  continueReplacement: "If its replacement waits, end that wait.",
  cancelRemovals: "If the machine is being removed, cancel that.",
  releaseLeaving: "If the machine is being removed, force that.",
  releaseAwaited: "If that machine is being removed, force that.",
  keepSurplus: "Raise the size of the machine set.",
  addThirdControlPlane: "With two control planes, add a third.",
  // etcd and restores
  regainQuorum: "Power on the control planes that are down. If they are lost for good, recover etcd from a survivor, or restore a backup.",
  completeControlPlane: "Bring these control planes back, or replace them.",
  freeEtcdSpace: "Compact and defragment etcd. If that frees no space, raise its quota.",
  removeCorrupt: "Remove the machine that the alarm names from the cluster, without a drain, and check its disk and memory. Then run `talosctl etcd alarm disarm`.",
  resolveDifferences: "Take back the machines that have joined since the backup, and decide about each cordoned node.",
  confirmInstallations: "Confirm the pending installations.",
  forgetMissing: "If no control plane has joined since the backup, continue without the missing machines.",
  // Changes
  undoSuspects: "Undo a change that has failed on the machine.",
  undoHeld: "Undo the change of the config patch, or fix the patch.",
  undoBlockingPatches: "Undo the change of the config patch.",
  undoWaitingConfig: "Undo the change.",
  undoWaitingImage: "Undo the change of the image.",
  undoTalos: "Undo the Talos upgrade.",
  repairRegistry: "If the machines cannot reach the registry or its mirror, repair that. Batuta retries the pull.",
  undoKubernetes: "Undo the Kubernetes upgrade.",
  undoAny: "Undo the unfinished change.",
  undoBreaking: "Undo the change that breaks the workload.",
  undoFinishedUpgrade: "Return to the earlier version, if the upgrade is the cause.",
  retryRolledBack: "Try the change again once the machine has recovered, if the failure had another cause.",
  retryUpgrade: "Try the upgrade again, if the failure had another cause.",
  alignVersions: "If another tool has upgraded the machine, upgrade the cluster to that version, or return the machine to the cluster's.",
  repairCanary: "If the change was not the cause, repair the canary.",
  repairAfterGate: "Undo the change that has failed. If there is none, repair the machine.",
  cancelReboots: "Cancel the reboots.",
  approveRisks: "Approve the risk, if you want its consequence.",
  endOverdue: "Repair the awaited machine, or undo the operation.",
  // Holds and drains
  liftHold: "End the pause or the lock, or open a maintenance window.",
  resumeRollouts: "Resume the rollout.",
  resumeMachines: "Include a skipped machine in rollouts again.",
  resumeStagedUpgrade: "Resume the staged upgrade, when the cause of its stop has ended.",
  undoStagedUpgrade: "Undo the staged upgrade, or revert its commit.",
  skipFailedClusters: "Leave a failed cluster out, and then resume the staged upgrade.",
  startRolloutsNow: "Start only one of the waiting rollouts now.",
  unblockDrain: "End what keeps the pod or the volume on the node, which the message names.",
  rebootAnyway: "Let each machine reboot when its drain times out.",
  skipFailedHooks: "Continue without the hook.",
  exemptFailing: "Continue without waiting for the workload.",
} as const;

/** The name of a function in `server/view/remedies/advisors.ts`. */
export type AdvisorName = keyof typeof DESCRIPTIONS;

interface FittedRemedy {
  readonly advisor: AdvisorName;
  readonly description: string;
}

/** For the `remedies` of a reason. */
export const Fitted = Object.fromEntries(
  Object.entries(DESCRIPTIONS).map(([advisor, description]) => [advisor, { advisor, description }]),
) as Readonly<Record<AdvisorName, FittedRemedy>>;
