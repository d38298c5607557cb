// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why an etcd backup or restore has not finished. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { sh } from "../../lib/base/shell.ts";
import { listedNames } from "../../lib/base/words.ts";

/** Reasons of etcd backups and restores. */
export const BackupReason = defineReasons({
  EtcdBackupFailed: {
    severity: "actionRequired",
    message: (error: string) => error,
    description: "The last scheduled etcd backup failed.",
    nextStep: "Fix the cause that the error names. Batuta retries automatically.",
  },
  EtcdBackupScheduleDisabled: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The cluster has a backup interval, but scheduled backups are not enabled.",
    nextStep: "Set `enabled: true` in the cluster's `backupconfiguration`, or remove the interval.",
  },
  ServerBackupFailed: {
    severity: "actionRequired",
    message: (error: string) => error,
    description: "The last backup of the server's own state failed.",
    nextStep:
      "Fix the cause that the error names. Batuta retries a scheduled backup automatically.",
    command: "batuta ctl backup create --server",
  },
  MembersNotReadopted: {
    severity: "actionRequired",
    message: (cluster: string, machines: readonly string[]) =>
      `${
        listedNames(machines)
      } joined cluster "${cluster}" after the server's backup: run "${sh`batuta ctl cluster readopt ${cluster}`}"`,
    description:
      "Machines run in the cluster, but the restored server state does not list them in their role.",
    nextStep: "Take the machines back. They are neither wiped nor rebooted.",
    command: "batuta ctl cluster readopt <cluster>",
  },
  ClusterDiffersAfterRestore: {
    severity: "actionRequired",
    message: (first: string, others: number) =>
      `the server was restored from a backup, and the cluster differs from it: ${first}${
        others > 0 ? ` (and ${others} more)` : ""
      }`,
    description: "A cluster has changed since the backup from which the server was restored.",
    nextStep: "Read all differences, and do what each one says. Then resume the cluster.",
    command: "batuta ctl get restorechecks <cluster> -o yaml",
  },
  InstallationNotConfirmed: {
    severity: "actionRequired",
    message: (cluster: string, machine: string) =>
      `the installation of machine ${machine} was pending in the server's backup: confirm it with "${sh`batuta ctl cluster readopt ${cluster} --install`}", or remove the machine from its set`,
    description: "A restored server installs no machine until a new plan has named it.",
    nextStep: "Confirm the installation, or remove the machine from its machine set.",
    command: "batuta ctl cluster readopt <cluster> --install",
  },
  EtcdNotFoundAfterRestore: {
    severity: "actionRequired",
    message: (cluster: string) =>
      `no control plane of the server's backup answers for etcd, but one that joined later may run it: connect the control planes and run "${sh`batuta ctl cluster readopt ${cluster}`}"; if none has joined, run "${sh`batuta ctl cluster readopt ${cluster} --forget-missing`}"`,
    description: "A restored server has not found the control planes that run etcd.",
    nextStep: "Connect the control planes that joined after the backup, and take them back. " +
      "If there are none, add `--forget-missing`.",
    command: "batuta ctl cluster readopt <cluster>",
  },
  BackupLocationUnavailable: {
    severity: "actionRequired",
    message: (error: string) => error,
    description: "The server cannot use the directory or S3 bucket that stores etcd backups.",
    nextStep:
      "For a directory, check its free space and its permissions. For a bucket, check its address and its credentials.",
  },
  EtcdRestoreInProgress: {
    severity: "progress",
    message: (step = "etcd is being restored") => step,
    description: "etcd is being restored from a backup. Other changes to the cluster wait.",
    nextStep:
      "Batuta continues automatically. If a step does not finish, start the etcd restore again.",
  },
  EtcdRestoreWaitingForMachines: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "An etcd restore needs control plane machines that do not answer.",
    nextStep:
      "Bring the control plane machines back, or start the etcd restore again with `--without` to skip them.",
  },
  EtcdRestoredWithoutMachines: {
    severity: "blocked",
    message: (machines: string) => `etcd has been restored, and runs without ${machines}`,
    description: "A restore or recovery has finished. The control planes that it left out still " +
      "have the old etcd data, which is wiped when they and all members answer.",
    nextStep: "Bring these control planes back, or replace them. Do not repeat the restore.",
  },
  EtcdRestoreConflict: {
    severity: "actionRequired",
    message: (machine: string, old: string) =>
      `${machine} has joined the old etcd (the one from before the restore), which is running again on ${old}`,
    description: "Control plane machines that were left out of a restore still run the old etcd.",
    nextStep:
      "Connect the control plane machines that the etcd restore skipped to the server or power them off, then restore again.",
  },
});
