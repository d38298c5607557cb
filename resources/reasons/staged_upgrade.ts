// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a staged upgrade, or one of its clusters, waits or has stopped. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { describePause, type PauseDetails } from "./rollout.ts";
import { Fitted } from "./fitted_remedies.ts";
import { lifting, otherwise, run, step } from "./advice.ts";
import { IF_UNDONE, MANIFEST_EDITS, MAY_FAIL_AGAIN } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

const RESUME = {
  ...Fitted.resumeStagedUpgrade,
  action: "command",
  command: "batuta ctl rollout resume fleet/<upgrade>",
  loss: lifting("its stop"),
} as const;

/** Reasons of staged upgrades. */
export const StagedUpgradeReason = defineReasons({
  StagedUpgradeInProgress: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "The staged upgrade is upgrading the clusters of a wave.",
  },
  StagedUpgradeNotPlanned: {
    severity: "blocked",
    message: (problem: string) => problem,
    description:
      "The staged upgrade has no plan yet, for example because its clusters do not exist.",
    remedies: [
      step(
        "Correct the StagedUpgradeConfig or its clusters. Batuta starts as soon as it has a plan.",
        NO_LOSS,
      ),
    ],
  },
  StagedUpgradeSoaking: {
    severity: "progress",
    message: (wave: number, time: string) => `wave ${wave} starts after the soak time, at ${time}`,
    description: "A wave has finished, and the upgraded clusters are watched for the soak time.",
    outlook: "Batuta starts the next wave if the upgraded clusters stay ready. " +
      "`batuta ctl rollout resume fleet/NAME --now` ends the soak time.",
  },
  StagedUpgradeWaitsForCluster: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "A cluster is not ready, is locked or paused, is outside its maintenance " +
      "windows, or is busy with another operation. Its wave cannot finish without it.",
    remedies: [{
      description:
        "Batuta continues when the cluster is available. `ctl rollout skip CLUSTER` leaves it out.",
      command: "batuta ctl fleet status <upgrade>",
      loss: NO_LOSS,
    }],
  },
  StagedUpgradeNeedsApproval: {
    severity: "actionRequired",
    message: (wave: number, cause: string) =>
      `wave ${wave} needs an approval${cause && `, because ${cause}`}`,
    description: "The earlier waves have passed their soak time. The staged upgrade asks for an " +
      "approval, or no probe pod could test the change on the canary.",
    remedies: [
      run(
        "Check the changed clusters, and approve the next wave.",
        "batuta ctl rollout approve fleet/<upgrade>",
        lifting("the stop before that wave"),
      ),
    ],
  },
  ClusterNeedsDecision: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "A staged change has a risk in this cluster that nobody has accepted, could not " +
      "be tested there, or is held by its git source.",
    remedies: [{
      description:
        "Run the command in the message, or leave the cluster out with `ctl rollout skip CLUSTER`.",
      command: "batuta ctl fleet status <upgrade>",
      loss: {
        loss: "protection",
        loses: "the guard that the message names, if you run its command",
      },
    }],
  },
  StagedChangeFailed: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "A machine has failed its health gate or was rolled back after a staged change, " +
      "the change was refused, or someone else has edited it.",
    remedies: [{
      description:
        "Run `ctl rollout undo fleet/NAME`, or revert the commit. If the cause was elsewhere, run `ctl rollout resume CLUSTER/config`, and then `ctl rollout resume fleet/NAME`.",
      command: "batuta ctl explain cluster <cluster>",
      loss: { loss: "change", loses: "that change, if you undo it" },
    }],
  },
  StagedChangeStopped: {
    severity: "blocked",
    message: (upgrade: string, pause?: PauseDetails) =>
      `the change is held, because staged upgrade ${upgrade} ` +
      (pause ? `is ${describePause(...pause)}` : "has failed in another cluster"),
    description: "The machine's cluster was in the middle of a staged upgrade when that was " +
      "paused, or failed elsewhere. No further machine gets its change.",
    remedies: [RESUME, otherwise("Resume, undo or skip the staged upgrade.", IF_UNDONE)],
  },
  StagedUpgradePaused: {
    severity: "blocked",
    message: (...details: PauseDetails) => describePause(...details),
    description: "The staged upgrade starts no further step, and changes no further machine.",
    remedies: [RESUME, {
      description: "If its StagedUpgradeConfig sets `spec.paused`, remove that.",
      loss: lifting("its pause"),
    }],
  },
  StagedUpgradeAborted: {
    severity: "blocked",
    message: (account: string) => `aborted by ${account}`,
    description: "A user has ended the staged upgrade. Nothing was rolled back.",
    remedies: [step("Start another staged upgrade for the remaining clusters.", NO_LOSS)],
  },
  StagedUpgradeStopped: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The canary has failed, or more clusters than the failure budget allows.",
    remedies: [RESUME, Fitted.undoStagedUpgrade, Fitted.skipFailedClusters],
  },
  ClusterUpgradeFailed: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "A step of a staged upgrade has failed on the cluster, or someone else has " +
      "changed its versions.",
    remedies: [{
      description:
        "Fix the cause. `ctl rollout resume CLUSTER/talos` repeats a failed upgrade of the " +
        "cluster, and `ctl rollout undo CLUSTER` rolls it back.",
      command: "batuta ctl explain cluster <cluster>",
      loss: MAY_FAIL_AGAIN,
    }],
  },
  ClusterUnhealthyAfterUpgrade: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The cluster is not ready after an upgrade, or a KubernetesHealthCheck fails.",
    remedies: [{
      description:
        "Find out whether the new version is the cause before you resume the staged upgrade.",
      command: "batuta ctl explain cluster <cluster>",
      loss: NO_LOSS,
    }],
  },
  NoUpgradePath: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "No sequence of offered versions leads from the cluster's versions to the target.",
    remedies: [{
      description:
        "Offer the missing versions in `talosVersions`, or choose other target versions.",
      command: "batuta ctl get talosversions",
      loss: NO_LOSS,
    }],
  },
  ClusterManagedElsewhere: {
    severity: "blocked",
    message: (manager: string) => `outdated, but managed by ${manager}: change its versions there`,
    description: "A git source or another tool manages the cluster, and would undo a change of " +
      "its versions.",
    remedies: [step("Change the versions in the repository or the tool.", NO_LOSS)],
  },
  EarlierUpgradeUnfinished: {
    severity: "blocked",
    message: (detail: string) =>
      `it has the target versions, but an earlier upgrade has not finished: ${detail}`,
    description: "The cluster's versions need no change, but not all its machines run them. The " +
      "staged upgrade leaves the cluster out.",
    remedies: [{
      description: "If that upgrade has failed, find the cause before you upgrade other clusters.",
      command: "batuta ctl explain cluster <cluster>",
      loss: NO_LOSS,
    }],
  },
  ManifestsLeftToApply: {
    severity: "blocked",
    message: (objects: string) => `bootstrap manifests still differ: ${objects}`,
    description: "The cluster runs its new versions. A staged upgrade applies only the manifests " +
      "of kube-proxy by default, and never deletes an object.",
    remedies: [{
      description: "Review the differences, and apply them with `ctl cluster manifests --apply`.",
      command: "batuta ctl cluster manifests <cluster>",
      loss: MANIFEST_EDITS,
    }],
  },
  ClusterSkipped: {
    severity: "progress",
    message: (cause: string) => cause,
    description: "The cluster needs no upgrade, was deleted, or was left out by a user.",
    outlook: "Batuta continues without the cluster.",
  },
});
