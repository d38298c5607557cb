// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a change to etcd or to a control plane machine must wait. @module */

import { about, defineReasons } from "../../lib/base/reason.ts";
import { Fitted } from "./fitted_remedies.ts";
import { FREE_DISK, otherwise, standalone, step } from "./advice.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons of etcd membership and quorum checks. */
export const EtcdReason = defineReasons({
  EtcdQuorumLost: {
    severity: "actionRequired",
    message: (down: readonly string[], total: number, condition: string) =>
      about({
        message: `etcd has lost its quorum: ${down.length} of ${total} control planes ` +
          `${down.length === 1 ? "is" : "are"} ${condition} (${down.join(", ")})`,
      }, down),
    description: "Half or more of the etcd members are down, so the Kubernetes API does not " +
      "work. Running pods continue. `ctl explain` and the web interface report this code.",
    remedies: [
      Fitted.regainQuorum,
      otherwise(
        "Bring back the control planes that are down. Keep every one that still runs: it has the data.",
        NO_LOSS,
      ),
      standalone(
        "Bring back the other control planes, or the network between them. Keep every one that still runs: it has the data.",
        NO_LOSS,
      ),
    ],
  },
  EtcdQuorumAtRisk: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "etcd would lose its quorum if another member became unavailable now.",
    remedies: [
      Fitted.repairControlPlanes,
      otherwise("Make all etcd members healthy.", NO_LOSS, "batuta ctl cluster status <cluster>"),
    ],
  },
  WaitingForEtcd: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "A rollout checks the etcd members before and after it changes a control plane.",
    outlook: "Batuta continues when the other etcd members are healthy.",
  },
  WaitingForEtcdJoin: {
    severity: "progress",
    message: (machines: string) =>
      `control planes join etcd one at a time: waiting for ${machines}`,
    description: "etcd accepts one new member at a time, so this control plane gets its " +
      "configuration when the one before it has joined.",
    outlook: "Batuta continues when that machine has joined etcd, or after 10 minutes.",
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
    remedies: [{
      description:
        "Keep the cluster. Delete its control plane machine set, and create the set again with a `bootstrapSpec` that names a backup.",
      loss: { loss: "data", loses: "all writes after that backup" },
    }],
  },
  EtcdNoSpace: {
    severity: "actionRequired",
    message: (members: string, sizes: string, canRecover: boolean) =>
      `etcd refuses all writes: it has the alarm NOSPACE on ${members}${sizes}; ` +
      (canRecover
        ? "a defragmentation ends the alarm, unless the current data fills the quota"
        : "only a larger quota ends the alarm"),
    description: "An etcd database has reached its quota, so Kubernetes can only be read.",
    remedies: [Fitted.freeEtcdSpace],
  },
  EtcdCorrupt: {
    severity: "actionRequired",
    message: (alarm: string, members: string) =>
      `etcd refuses all writes: it has the alarm ${alarm} on ${members}`,
    description:
      "The data of an etcd member differs from that of the others. Batuta never disarms " +
      "this alarm.",
    remedies: [{
      ...Fitted.removeCorrupt,
      loss: { loss: "disk", loses: "the local volumes of that machine" },
    }],
  },
  EtcdNearQuota: {
    severity: "actionRequired",
    message: (sizes: string, gains: boolean) =>
      `etcd will refuse all writes at its quota: ${sizes}` +
      (gains ? "" : ", so a defragmentation frees little"),
    description: "An etcd database has reached 80% of its quota.",
    remedies: [Fitted.freeEtcdSpace],
  },
  EtcdDefragmenting: {
    severity: "progress",
    message: (step: string) => step,
    description: "The server defragments the etcd members, one at a time.",
  },
  EtcdMemberUnhealthy: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "A defragmentation blocks one etcd member, so all control planes must be healthy.",
    remedies: [
      Fitted.repairControlPlanes,
      Fitted.releaseAwaited,
      otherwise("Make all etcd members healthy.", NO_LOSS, "batuta ctl cluster status <cluster>"),
    ],
  },
  EtcdDiskTooFull: {
    severity: "blocked",
    message: (machine: string, needed: string, free: string) =>
      about({
        message:
          `a copy of the etcd database needs ${needed} of free disk space on ${machine}, which has ${free}`,
      }, [machine]),
    description: "A defragmentation writes a second copy of the database.",
    remedies: [FREE_DISK],
  },
  EtcdDefragmentationFailed: {
    severity: "blocked",
    message: (error: string) => `the last defragmentation of etcd has ended early: ${error}`,
    description: "etcd still needs a defragmentation.",
    remedies: [
      step(
        "Fix the cause that the error names. Batuta tries again after an hour, or sooner if etcd is full; `ctl cluster defragment` does so now.",
        NO_LOSS,
      ),
    ],
  },
  EtcdMembersUnknown: {
    severity: "progress",
    isSummary: true,
    message: (error: string) => error,
    description: "The server could not read the list of etcd members for its periodic audit.",
    outlook: "Batuta retries automatically.",
  },
  EtcdMemberWithoutMachine: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "etcd has a member that runs on no machine of the cluster.",
    remedies: [
      Fitted.liftHold,
      otherwise(
        "Do what the message says. Batuta removes the orphaned member when that is safe.",
        NO_LOSS,
      ),
    ],
  },
});
