// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The notes that tell users what changes when the server upgrades a state from an older format.
 *
 * @module
 */

/** The notes, keyed by the state format that introduces the changes (`lib/cosi/store/format.ts`). */
const CHANGES: Readonly<Record<number, readonly string[]>> = {
  2: [
    "Clusters, machine sets and machines get further statuses, and finalizers that only this " +
    "release can remove.",
    "Machines of clusters keep their Talos and Kubernetes, and stored requests for a rotation " +
    "are ignored. Images change only with the next change of a version, of extensions or of " +
    "kernel arguments.",
    "A machine set with a class that has too few machines takes free ones and installs Talos on " +
    "their disks. The nodes of such sets lose their owner, so that users can lock and delete them.",
    "Providers are asked for the machines of stored MachineRequestSets. A machine in no cluster " +
    "whose MachineRequest no longer exists is deleted.",
    "Static providers are notified of their machines, and wipe those that a stored " +
    "InfraMachineConfig accepts, as soon as they are in no cluster.",
    "Stored settings that were ignored take effect: manifest groups are applied, and health checks " +
    "block upgrades. Backups run if a location is set. Clusters with the workload proxy " +
    "get a DaemonSet that exposes their services.",
    "etcd members and unresponsive Kubernetes nodes that belong to no machine of their " +
    "cluster are removed, unless the cluster is locked.",
  ],
  3: [
    "The API port serves the web interface, unless ui.enabled is false.",
    "Changes by clients are kept in the state with the previous content, passwords in patches " +
    "included, for at most audit.retention.",
    "An installed machine in no cluster that is disconnected for siderolink.forgetInstalledAfter " +
    "(a year) is deleted 30 days later.",
  ],
  4: [
    "When a cluster is deleted, its etcd backups stay restorable for " +
    "etcdBackup.keepAfterDeletion (30 days). After that the server deletes their key and keeps the files.",
    "The active server compacts an external etcd, unless state.etcd.compactionInterval is 0s.",
    "Revoking a key also revokes the Kubernetes tokens and sign-in links that it issues from now on.",
    "Images that are installed from now on carry no join token. An older server refuses their " +
    "machines after a reset.",
    "With kms.enabled, clusters can encrypt their disks. An older server cannot unlock them.",
    "A CA rotation has a fifth step: workers drop the old CA before the control planes do.",
  ],
  5: [
    "A change that would strand a machine is not applied, whoever stored it. An older server " +
    "would apply it, and also the changes that wait for an acknowledgement.",
    "Clusters can be protected from deletion. An older server ignores the protection.",
    "On a Talos 1.14 cluster, a patch that was refused for its v1alpha1 form is converted and " +
    "rolled out.",
    "A failed installation is stored and repeated. An older server would boot the machine.",
    "Controllers keep their progress in fields. An older server would repeat their steps.",
  ],
  6: [
    "Changes, upgrades and reboots are tested with short-lived pods and a Service in kube-system.",
    "A patch that was rolled back is held. An older server would roll it out again.",
    "A removal keeps waiting for its health checks and its drain through an outage. An older " +
    "server would wipe the machine.",
    "The inputs of each machine's configuration are recorded. A running machine keeps its " +
    "configuration until a user changes one of them.",
    "The server sets the taints and role labels of workers. A stored taint that never took effect " +
    "waits for an acknowledgement.",
  ],
  7: [
    "A waiting scale-down removes the machines that its annotation leave-first names, and the " +
    "annotation is dropped. If it names too few, the cluster is paused until a user names them. " +
    "An older server would choose machines itself.",
    "A NodeForceDestroyRequest for a machine that is not being removed is deleted.",
  ],
  8: [
    "After a restore, machines are held until they have answered. An older server would install " +
    "them, or let their provider erase them.",
    "A machine stays out of service during a removal that can still be canceled. An older server " +
    "would end that state, and auto-repair could then wipe the machine.",
    "Clusters can have hooks. An older server would not run their Jobs.",
  ],
  9: [
    "Every protection is on unless the configuration file turns it off: etcd and the server are " +
    "backed up on a schedule, and etcd is defragmented within the maintenance windows.",
    "Backups that were taken without a schedule never expire. An older server would delete them.",
  ],
  10: [
    "Each removal stores what has allowed its wipe. An older server would wipe the machines that " +
    "deletion protection holds.",
  ],
};

/** Returns the notes for upgrading a state from `format`; none for the current format. */
export function changesSince(format: number): readonly string[] {
  return Object.entries(CHANGES).flatMap(([to, changes]) => Number(to) > format ? changes : []);
}
