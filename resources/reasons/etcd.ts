// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a change to etcd or to a control plane machine must wait. @module */

import { defineReasons } from "../../lib/base/reason.ts";

/** Reasons of etcd membership and quorum checks. */
export const EtcdReason = defineReasons({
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
