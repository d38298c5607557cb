// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a git source is not in sync. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { sh } from "../../lib/base/shell.ts";
import { describePause, type PauseDetails } from "./rollout.ts";
import { lifting, otherwise, step } from "./advice.ts";
import { Fitted } from "./fitted_remedies.ts";
import { IF_UNDONE } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

const READ_STATUS = otherwise(
  "Correct or revert the commit. `batuta ctl source status` says why it waits.",
  IF_UNDONE,
);

/** Reasons of git sources. */
export const GitSourceReason = defineReasons({
  GitSyncInProgress: {
    severity: "progress",
    message: "the sync has not finished",
    description: "A git source is new, or its changes are being written.",
  },
  GitWaitingForDeletion: {
    severity: "progress",
    message: (resource: string) => `the sync continues when ${resource} is deleted`,
    description: "The rest of a commit needs a machine or a name that is still being released.",
  },
  GitUpgradeInProgress: {
    severity: "progress",
    message: (upgrade: string, detail: string) => `staged upgrade ${upgrade}: ${detail}`,
    description:
      "The commit is applied, except for the versions or patches that a staged upgrade rolls out.",
    outlook: "Follow it with `batuta ctl fleet status`.",
  },
  GitUpgradeStopped: {
    severity: "actionRequired",
    message: (upgrade: string, detail: string) => `staged upgrade ${upgrade}: ${detail}`,
    description: "The staged upgrade of a commit has failed, or cannot be planned.",
    remedies: [
      step(
        "Revert the commit, push a correction, or fix the cause and run `batuta ctl rollout resume fleet/NAME`.",
        IF_UNDONE,
      ),
    ],
  },
  GitUpgradeIncomplete: {
    severity: "actionRequired",
    message: (upgrade: string, clusters: string) =>
      `staged upgrade ${upgrade} has ended without upgrading ${clusters}; to try again, run ` +
      `"${sh`batuta ctl delete stagedupgradeconfig ${upgrade}`}"`,
    description:
      "A cluster keeps older versions or patches than its template, because its staged upgrade " +
      "was aborted or left it out.",
    remedies: [
      step("Run the command in the message, or change them in the repository.", {
        loss: "availability",
        loses: "each machine of those clusters in turn, if the upgrade reboots it",
      }),
    ],
  },
  GitFetchFailed: {
    severity: "blocked",
    message: (error: string) => error,
    description: "The git server is unreachable, too slow or faulty. Nothing was changed.",
    remedies: [
      step("Check the URL, the network and the CA. Batuta retries automatically.", NO_LOSS),
    ],
  },
  GitSecretMissing: {
    severity: "actionRequired",
    message: (origin: string, name: string) =>
      `a secret of the source is not set for its URL and CA; run "${sh`batuta ctl secret set ${origin} ${name}`}"`,
    description:
      "A git source names a secret that does not exist for the origin of its URL, or that was set before the source had its CA.",
    remedies: [step("Run the command in the message, or correct the URL or the name.", NO_LOSS)],
  },
  GitAccessDenied: {
    severity: "actionRequired",
    message: (error: string) => error,
    description: "The git server refused the credentials, or has no such repository or ref.",
    remedies: [
      step(
        "Correct the URL, ref or credentials with `batuta ctl source create --replace`.",
        NO_LOSS,
      ),
    ],
  },
  GitHostKeyChanged: {
    severity: "actionRequired",
    message: (error: string) => error,
    description: "The SSH server presented a host key that the source does not trust.",
    remedies: [
      step(
        "Verify the new key with the git server's operator, then pass it to `batuta ctl source create --replace --host-key`.",
        { loss: "protection", loses: "the check of the former host key" },
      ),
    ],
  },
  GitLimitExceeded: {
    severity: "actionRequired",
    message: (error: string) => error,
    description: "The commit exceeds a size limit of git sources. Nothing was changed.",
    remedies: [
      step("Move the cluster definitions to a smaller repository, branch or path.", NO_LOSS),
    ],
  },
  GitCommitInvalid: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The commit has invalid files, or nothing to apply. Nothing was changed.",
    remedies: [
      step("Fix the files that `batuta ctl source status` lists, and push a new commit.", NO_LOSS),
    ],
  },
  GitAccountMissing: {
    severity: "actionRequired",
    message: (account: string) => `the account "${account}" of the source no longer exists`,
    description: "The account whose permissions a git source uses was removed.",
    remedies: [
      step("Choose an account with `batuta ctl source create --replace --account`.", NO_LOSS),
    ],
  },
  GitOwnershipConflict: {
    severity: "actionRequired",
    message: (conflict: string) => conflict,
    description: "A resource can have only one manager.",
    remedies: [
      step("Remove the definition from this source, or remove the other source.", NO_LOSS),
    ],
  },
  GitChangesRefused: {
    severity: "actionRequired",
    message: (resource: string, error: string) =>
      `the changes of ${resource} are refused: ${error}`,
    description: "A change is invalid, or the source's account may not make it.",
    remedies: [
      step(
        "Fix the errors that `batuta ctl source status` lists, or give the account the missing role.",
        NO_LOSS,
      ),
    ],
  },
  GitConfirmationRequired: {
    severity: "actionRequired",
    message: (resource: string) =>
      `syncing ${resource} deletes data or wipes machines, and waits for a confirmation`,
    description: "A git source changes nothing of a cluster until an Admin confirms its data loss.",
    remedies: [Fitted.correctCommit, Fitted.approveCommit, READ_STATUS],
  },
  GitUpgradeReverted: {
    severity: "actionRequired",
    message: (source: string, version: string) =>
      `the upgrade to ${version} is stopped, because git source ${source} has a lower version; ` +
      `"${sh`batuta ctl source status ${source}`}" says why that commit waits`,
    description: "A commit takes an upgrade back, and cannot be applied yet. No further machine " +
      "gets the version.",
    remedies: [Fitted.approveCommit, Fitted.correctCommit, READ_STATUS],
  },
  GitChangeReverted: {
    severity: "actionRequired",
    message: (source: string, change: string) =>
      `the change of ${change} is stopped, because git source ${source} has another; ` +
      `"${sh`batuta ctl source status ${source}`}" says why that commit waits`,
    description:
      "A commit replaces a config patch, extensions or kernel arguments, and cannot be " +
      "applied yet. No further machine gets what it replaces.",
    remedies: [Fitted.correctCommit, Fitted.approveCommit, READ_STATUS],
  },
  GitRiskNotAcknowledged: {
    severity: "actionRequired",
    message: (risks: string) => `the commit waits for an acknowledgement: ${risks}`,
    description: "A git source does not apply a change that may strand a machine or destroy data.",
    remedies: [Fitted.correctCommit, Fitted.approveCommit, READ_STATUS],
  },
  GitSourceSuspended: {
    severity: "actionRequired",
    message: (...details: PauseDetails) =>
      `the server differs from the commit, and the source is ${describePause(...details)}`,
    description: "A suspended git source lists its changes, but applies none.",
    remedies: [
      step(
        "Review the changes, then run `batuta ctl rollout resume source/NAME`.",
        lifting("the pause"),
      ),
    ],
  },
  GitHeldAfterRestore: {
    severity: "blocked",
    message: (cluster: string) =>
      `the server state was restored from a backup, and cluster "${cluster}" is still paused`,
    description: "Git sources apply nothing while a state restore keeps a cluster paused.",
    remedies: [
      step(
        "Review `batuta ctl get restorechecks -o yaml`, then resume the cluster.",
        lifting("the pause"),
      ),
    ],
  },
  GitSyncInterrupted: {
    severity: "blocked",
    message: (error: string) => error,
    description: "A sync stopped before its last write, for example after a concurrent change.",
    outlook: "Batuta retries automatically, and writes the remaining changes.",
  },
});
