// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a change to etcd or to a control plane machine must wait. @module */

import { defineReasons } from "../../lib/base/reason.ts";

/** Reasons of etcd membership and quorum checks. */
export const EtcdReason = defineReasons({
  EtcdQuorumLost: {
    severity: "actionRequired",
    message: (down: readonly string[], total: number, condition: string) =>
      `etcd has lost its quorum: ${down.length} of ${total} control planes ` +
      `${down.length === 1 ? "is" : "are"} ${condition} (${down.join(", ")})`,
    description: "Half or more of the etcd members are down, so the Kubernetes API does not " +
      "work. Running pods continue. `ctl explain` and the web interface report this code.",
    nextStep:
      "Bring back the control planes that are down. If they are lost for good, recover etcd with " +
      "`ctl cluster recover`. Keep every control plane that still runs: it has the data.",
  },
  EtcdQuorumAtRisk: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "etcd would lose its quorum if another member became unavailable now.",
    nextStep: "Bring the unhealthy control plane machines back, or replace them.",
    command: "batuta ctl cluster status <cluster>",
  },
  WaitingForEtcd: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "A rollout checks the etcd members before and after it changes a control plane.",
    nextStep: "Batuta continues when the other etcd members are healthy.",
    command: "batuta ctl cluster status <cluster>",
  },
  WaitingForEtcdJoin: {
    severity: "progress",
    message: (machines: string) =>
      `control planes join etcd one at a time: waiting for ${machines}`,
    description: "etcd accepts one new member at a time, so this control plane gets its " +
      "configuration when the one before it has joined.",
    nextStep: "Batuta continues when that machine has joined etcd, or after 10 minutes.",
    command: "batuta ctl cluster status <cluster>",
  },
  EtcdDataLost: {
    severity: "actionRequired",
    message: (lastBackup: string | undefined) =>
      "the machine is in maintenance although it was configured, and no other control plane has " +
      "etcd data: " +
      (lastBackup === undefined
        ? "if you have a backup, restore it"
        : `restore the backup of ${lastBackup}`) +
      " by deleting the control plane machine set and creating it again with a bootstrapSpec; " +
      "without a bootstrapSpec, the cluster starts with an empty etcd",
    description: "Every control plane machine has lost its disk, and with it the data of etcd.",
    nextStep: "Keep the cluster. Delete its control plane machine set, and create the set again " +
      "with a `bootstrapSpec` that names a backup.",
  },
  EtcdNoSpace: {
    severity: "actionRequired",
    message: (members: string, sizes: string, canRecover: boolean) =>
      `etcd refuses all writes: it has the alarm NOSPACE on ${members}${sizes}; ` +
      (canRecover
        ? "a defragmentation ends the alarm, unless the current data fills the quota"
        : "only a larger quota ends the alarm"),
    description: "An etcd database has reached its quota, so Kubernetes can only be read.",
    nextStep:
      "Defragment etcd, which also compacts it and disarms the alarm. If that frees no space, " +
      "raise `cluster.etcd.extraArgs.quota-backend-bytes` and reboot the control planes " +
      'without a drain, as "etcd is full" in the troubleshooting guide describes.',
    command: "batuta ctl cluster defragment <cluster>",
  },
  EtcdCorrupt: {
    severity: "actionRequired",
    message: (alarm: string, members: string) =>
      `etcd refuses all writes: it has the alarm ${alarm} on ${members}`,
    description:
      "The data of an etcd member differs from that of the others. Batuta never disarms " +
      "this alarm.",
    nextStep: "Remove the machine that the alarm names from the cluster, without a drain, and " +
      "check its disk and memory. Then run `talosctl etcd alarm disarm`.",
  },
  EtcdNearQuota: {
    severity: "actionRequired",
    message: (sizes: string, gains: boolean) =>
      `etcd will refuse all writes at its quota: ${sizes}` +
      (gains ? "" : ", so a defragmentation frees little"),
    description: "An etcd database has reached 80% of its quota.",
    nextStep:
      "Defragment etcd. If most of the database is in use, first delete Kubernetes objects " +
      "and wait ten minutes, or raise `cluster.etcd.extraArgs.quota-backend-bytes` and reboot " +
      "the control planes.",
    command: "batuta ctl cluster defragment <cluster>",
  },
  EtcdDefragmenting: {
    severity: "progress",
    message: (step: string) => step,
    description: "The server defragments the etcd members, one at a time.",
    nextStep: "Batuta continues automatically.",
  },
  EtcdMemberUnhealthy: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "A defragmentation blocks one etcd member, so all control planes must be healthy.",
    nextStep: "Bring the unhealthy control plane machine back, or replace it.",
    command: "batuta ctl cluster status <cluster>",
  },
  EtcdDiskTooFull: {
    severity: "blocked",
    message: (machine: string, needed: string, free: string) =>
      `a copy of the etcd database needs ${needed} of free disk space on ${machine}, which has ${free}`,
    description: "A defragmentation writes a second copy of the database.",
    nextStep: "Free disk space on that machine, for example by removing unused images.",
  },
  EtcdDefragmentationFailed: {
    severity: "blocked",
    message: (error: string) => `the last defragmentation of etcd has ended early: ${error}`,
    description: "etcd still needs a defragmentation.",
    nextStep: "Batuta tries again after an hour, or sooner if etcd is full and space can be freed.",
    command: "batuta ctl cluster defragment <cluster>",
  },
  EtcdMembersUnknown: {
    severity: "progress",
    isSummary: true,
    message: (error: string) => error,
    description: "The server could not read the list of etcd members for its periodic audit.",
    nextStep: "Batuta retries automatically.",
  },
  EtcdMemberWithoutMachine: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "etcd has a member that runs on no machine of the cluster.",
    nextStep:
      "Batuta removes the orphaned etcd member when that is safe. The message says what it is waiting for.",
  },
});
