// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why an etcd backup or restore has not finished. @module */

import { about, defineReasons } from "../../lib/base/reason.ts";
import { sh } from "../../lib/base/shell.ts";
import { listedNames } from "../../lib/base/words.ts";
import { Fitted } from "./fitted_remedies.ts";
import { lifting, otherwise, READOPT, run, step } from "./advice.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons of etcd backups and restores. */
export const BackupReason = defineReasons({
  EtcdBackupFailed: {
    severity: "actionRequired",
    message: (error: string) => error,
    description: "The last scheduled etcd backup failed.",
    remedies: [
      run(
        "Fix the cause that the error names, and take a backup.",
        "batuta ctl backup create <cluster>",
        NO_LOSS,
      ),
    ],
  },
  EtcdBackupScheduleDisabled: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The cluster has a backup interval, but scheduled backups are not enabled.",
    remedies: [
      step("Set `enabled: true` in the cluster's `backupconfiguration`, or remove the interval.", {
        loss: "protection",
        loses: "the scheduled backups, if you remove the interval",
      }),
    ],
  },
  ServerBackupFailed: {
    severity: "actionRequired",
    message: (error: string) => error,
    description: "The last backup of the server's own state failed.",
    remedies: [
      run(
        "Fix the cause that the error names, and take a backup.",
        "batuta ctl backup create --server",
        NO_LOSS,
      ),
    ],
  },
  MembersNotReadopted: {
    severity: "actionRequired",
    message: (cluster: string, machines: readonly string[]) =>
      about({
        message: `${
          listedNames(machines)
        } joined cluster "${cluster}" after the server's backup: run "${sh`batuta ctl cluster readopt ${cluster}`}"`,
      }, machines),
    description:
      "Machines run in the cluster, but the restored server state does not list them in their role.",
    remedies: [READOPT],
  },
  ClusterDiffersAfterRestore: {
    severity: "actionRequired",
    message: (first: string, others: number) =>
      `the server was restored from a backup, and the cluster differs from it: ${first}${
        others > 0 ? ` (and ${others} more)` : ""
      }`,
    description: "A cluster has changed since the backup from which the server was restored.",
    remedies: [
      Fitted.resolveDifferences,
      otherwise(
        "Read all differences, and do what each one says. Then resume the cluster.",
        lifting("the pause"),
        "batuta ctl get restorechecks <cluster> -o yaml",
      ),
    ],
  },
  InstallationNotConfirmed: {
    severity: "actionRequired",
    message: (cluster: string, machine: string) =>
      about({
        message:
          `the installation of machine ${machine} was pending in the server's backup: confirm it with "${sh`batuta ctl cluster readopt ${cluster} --install`}", or remove the machine from its set`,
      }, [machine]),
    description: "A restored server installs no machine until a new plan has named it.",
    remedies: [Fitted.confirmInstallations],
  },
  EtcdNotFoundAfterRestore: {
    severity: "actionRequired",
    message: (cluster: string) =>
      `no control plane of the server's backup answers for etcd, but one that joined later may run it: connect the control planes and run "${sh`batuta ctl cluster readopt ${cluster}`}"; if none has joined, run "${sh`batuta ctl cluster readopt ${cluster} --forget-missing`}"`,
    description: "A restored server has not found the control planes that run etcd.",
    remedies: [READOPT, Fitted.forgetMissing],
  },
  BackupLocationUnavailable: {
    severity: "actionRequired",
    message: (error: string) => `cannot use the backup location: ${error}`,
    description: "The server cannot use the directory or S3 bucket that stores etcd backups.",
    remedies: [{
      description:
        "If the server cannot reach the bucket, check that its service runs, and its endpoint and network. For a folder, check its free space and its permissions.",
      loss: NO_LOSS,
    }, {
      description:
        "If the bucket refuses the keys, set the right AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and store the bucket again.",
      command: "batuta ctl backup bucket BUCKET --s3-endpoint URL",
      loss: NO_LOSS,
    }],
  },
  EtcdRestoreInProgress: {
    severity: "progress",
    message: (step = "etcd is being restored") => step,
    description: "etcd is being restored from a backup. Other changes to the cluster wait.",
    outlook:
      "Batuta continues automatically. If a step does not finish, repeat the command with `--restart`.",
  },
  EtcdRestoreWaitingForMachines: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "An etcd restore needs control plane machines that do not answer.",
    remedies: [Fitted.powerOn, {
      description: "If a control plane is lost for good, start the restore again with `--without`.",
      loss: { loss: "disk", loses: "the data on that control plane" },
    }],
  },
  EtcdRestoredWithoutMachines: {
    severity: "blocked",
    message: (machines: string) => `etcd has been restored, and runs without ${machines}`,
    description: "A restore or recovery has finished. The control planes that it left out still " +
      "have the old etcd data, which is wiped when they and all members answer.",
    remedies: [
      Fitted.completeControlPlane,
      otherwise(
        "Wait until these control planes and all etcd members answer. Do not repeat the restore.",
        NO_LOSS,
      ),
    ],
  },
  EtcdRestoreConflict: {
    severity: "actionRequired",
    message: (machine: string, old: string) =>
      `${machine} has joined the old etcd (the one from before the restore), which is running again on ${old}`,
    description: "Control plane machines that were left out of a restore still run the old etcd.",
    remedies: [{
      description:
        "Connect the control planes that the restore skipped to the server, or power them off. Then repeat the command with `--restart`.",
      loss: { loss: "data", loses: "all writes after the backup" },
    }],
  },
});
