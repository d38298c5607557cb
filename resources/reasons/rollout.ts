// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a change to a machine has not started. @module */

import { about, defineReasons } from "../../lib/base/reason.ts";
import { listedNames } from "../../lib/base/words.ts";
import { describeLock } from "../maintenance/skips.ts";
import { Fitted } from "./fitted_remedies.ts";
import { lifting, otherwise, RETRY_PATCHES, run, step } from "./advice.ts";
import { IF_UNDONE } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

const AFTER_BASELINE = "within three minutes, whatever the probes find. If the Kubernetes API is " +
  "down because a control plane is being rebooted, the probes first wait for that machine.";

/** The end, the reason and the author of a pause. */
export type PauseDetails = [until: string | undefined, note: string, author?: string];

/** Such as "paused by alice until 2027-01-01T12:00:00Z: sale". */
export function describePause(...[until = "", note, author = ""]: PauseDetails): string {
  return `paused${author && ` by ${author}`}${until && ` until ${until}`}${note && `: ${note}`}`;
}

const NORMAL_RESTART =
  "Batuta continues when the machine is healthy, and reports a failure if that takes too long.";

/** Reasons of rollouts, pauses, maintenance windows and locks. */
export const RolloutReason = defineReasons({
  ClusterPaused: {
    severity: "blocked",
    message: (...details: PauseDetails) => `the cluster is ${describePause(...details)}`,
    description: "An operator paused the cluster. No disruptive change starts during a pause.",
    remedies: [
      run("Resume the cluster.", "batuta ctl rollout resume <cluster>", lifting("the pause")),
    ],
  },
  AllClustersPaused: {
    severity: "blocked",
    message: (...details: PauseDetails) => `all clusters are ${describePause(...details)}`,
    description:
      "An operator paused all rollouts, installations, repairs, release channels and git sources.",
    remedies: [
      run(
        "Resume all clusters. Other pauses stay.",
        "batuta ctl rollout resume --all",
        lifting("the global pause"),
      ),
    ],
  },
  RolloutPaused: {
    severity: "blocked",
    message: (rollout: string, ...details: PauseDetails) =>
      about(
        { message: `rollout ${rollout} is ${describePause(...details)}` },
        [rollout],
        "rollout",
      ),
    description: "An operator paused one rollout. No further machine gets its change.",
    remedies: [{
      ...Fitted.resumeRollouts,
      ...run(
        "Resume the rollout.",
        "batuta ctl rollout resume <cluster>/<rollout>",
        lifting("its pause"),
      ),
    }],
  },
  OutsideMaintenanceWindow: {
    severity: "blocked",
    message: (opensAt: string | undefined) =>
      opensAt === undefined
        ? "the cluster's maintenance window never opens again"
        : `the cluster's maintenance window opens at ${opensAt}`,
    description: "Disruptive changes start only during a maintenance window of the cluster.",
    remedies: [
      Fitted.startRolloutsNow,
      run(
        "Open a maintenance window now, unless the change can wait for the next one.",
        "batuta ctl cluster window open <cluster>",
        lifting("the schedule for an hour"),
      ),
    ],
  },
  ClusterLocked: {
    severity: "blocked",
    message: (note: string = "") => `the cluster is ${describeLock(note)}`,
    description: "The cluster has the annotation `omni.sidero.dev/cluster-locked`.",
    remedies: [
      run("Unlock the cluster.", "batuta ctl cluster unlock <cluster>", lifting("the lock")),
    ],
  },
  MachineLocked: {
    severity: "blocked",
    message: (note: string = "") => `the machine is ${describeLock(note)}`,
    description: "An operator locked the machine, so rollouts and upgrades skip it.",
    remedies: [
      Fitted.resumeMachines,
      otherwise("Unlock the machine when it may be changed.", lifting("its lock")),
    ],
  },
  WaitingForRestoreCheck: {
    severity: "blocked",
    message: "the server state was restored from a backup, and the machine has not been read yet",
    description: "After a state restore, a machine is not changed before the server has read it.",
    remedies: [
      Fitted.powerOn,
      Fitted.releaseLeaving,
      otherwise(
        "Wait until the server has read the machine. The RestoreCheck shows any error.",
        NO_LOSS,
        "batuta ctl get restorechecks <cluster> -o yaml",
      ),
    ],
  },
  WaitingForRolloutSlot: {
    severity: "progress",
    message: (busy: readonly string[] = []) =>
      about({
        message: "waiting for a rollout slot" +
          (busy.length === 0 ? "" : `: ${listedNames(busy)} must finish first`),
      }, busy),
    description: "The update strategy of the machine set limits how many machines change at once.",
    outlook: "Batuta continues when the machines that are being changed are healthy again.",
  },
  WaitingForCanary: {
    severity: "progress",
    message: (settings: string, canary: string) =>
      about({
        message: `waiting for ${
          canary === "" ? "a canary" : `the canary ${canary}`
        } to test the change of ${settings}`,
      }, [canary]),
    description:
      "One machine of the cluster tests a configuration change before the others get it.",
    outlook: "Batuta continues when the canary has passed the health gate and its probes.",
  },
  ChangeFailedOnCanary: {
    severity: "blocked",
    message: (settings: string, canary: string, cause: string) =>
      about({ message: `the change of ${settings} has failed on ${canary}: ${cause}` }, [canary]),
    description: "A change has broken another machine, so this machine does not get it.",
    remedies: [Fitted.repairCanary, otherwise("Fix or undo the change.", IF_UNDONE)],
  },
  WaitingForRebootBaseline: {
    severity: "progress",
    message: "running the probes before the reboot",
    description:
      "Pods test a node before an upgrade or a reboot, and must pass the same tests afterwards.",
    outlook: `Batuta continues ${AFTER_BASELINE}`,
  },
  WaitingForProbeBaseline: {
    severity: "progress",
    message: (settings: string) => `running the probes before the change of ${settings}`,
    description: "Probes run before a change too, because only those that passed must pass again.",
    outlook: `Batuta applies the change ${AFTER_BASELINE}`,
  },
  HealthGatePending: {
    severity: "progress",
    message: (change: string, finding: string) =>
      `waiting for the health gate after ${change}: ${finding}`,
    description: "A changed machine keeps its rollout slot until it has passed the health gate.",
    outlook: NORMAL_RESTART,
  },
  HealthGateFailed: {
    severity: "actionRequired",
    message: (change: string, finding: string, summary = "the machine fails the health gate") =>
      `${summary} after ${change}${finding && `: ${finding}`}`,
    description: "After a change, a component keeps exiting, a check keeps failing, or the " +
      "machine has not become healthy in time. The rollout has stopped.",
    remedies: [
      Fitted.repairAfterGate,
      otherwise(
        "Fix or undo the change; this machine gets the correction first.",
        IF_UNDONE,
        "batuta ctl machine logs <machine>",
      ),
    ],
  },
  NodeRenamed: {
    severity: "actionRequired",
    message: (before: string, now: string) =>
      `the node "${before}" has come back as "${now}"; its local volumes stay bound to the old name`,
    description: "A machine has got another host name without a patch, usually from DHCP. " +
      "Kubernetes takes it for a new Node, so its operation has stopped.",
    remedies: [Fitted.pinHostname],
  },
  PatchRolledBack: {
    severity: "actionRequired",
    message: (summary: string, detail: string, isComplete: boolean, pods: readonly string[]) =>
      `a change ${isComplete ? "was" : "is being"} rolled back: ${summary}${
        detail && `: ${detail}`
      }` +
      (pods.length === 0
        ? ""
        : `; restart the pods that were created meanwhile: ${pods.slice(0, 10).join(", ")}`) +
      (pods.length > 10 ? ` and ${pods.length - 10} more` : ""),
    description: "A config patch broke this machine, so the machine gets its earlier patches " +
      "back. The patch is unchanged, and reaches no further machine.",
    remedies: [Fitted.undoHeld, Fitted.retryRolledBack],
  },
  RollbackProposed: {
    severity: "actionRequired",
    message: (summary: string, detail: string, blocker: string) =>
      `a change has failed after the health gate: ${summary}${detail && `: ${detail}`}; ` +
      `it is not rolled back, because ${blocker}`,
    description: "A config patch seems to have degraded machines that had passed the health " +
      "gate. It reaches no further machine, but Batuta cannot roll it back by itself now.",
    remedies: [Fitted.undoHeld, RETRY_PATCHES],
  },
  PatchSuspected: {
    severity: "actionRequired",
    message: (machine: string, patches: readonly string[], summary: string) =>
      about({
        message:
          `a check fails on ${machine} after the change of ${listedNames(patches)}: ${summary}; ` +
          "nothing is rolled back, so undo the change if it is the cause",
      }, [machine]),
    description: "An application or a check has begun to fail soon after a config patch passed " +
      "the health gate, or while something else changed too. The cause is uncertain, so Batuta " +
      "stops the rollout, and undoes nothing.",
    remedies: [
      Fitted.undoBlockingPatches,
      otherwise("Look for the cause, and undo the patch if it is to blame.", IF_UNDONE),
    ],
  },
  UpgradeSuspected: {
    severity: "actionRequired",
    message: (machine: string, upgrade: string, summary: string) =>
      about({
        message: `a check fails on ${machine} after ${upgrade}: ${summary}; nothing is rolled back`,
      }, [machine]),
    description: "An application or a check has begun to fail soon after an upgrade has " +
      "finished. A deployment or an outage looks the same, so Batuta undoes nothing.",
    remedies: [{
      description:
        "Repair the application, or adapt it to the upgrade. Kubernetes cannot return to an earlier minor version.",
      action: "fixWorkload",
      loss: NO_LOSS,
    }, Fitted.undoFinishedUpgrade],
  },
  RollbackDidNotHeal: {
    severity: "actionRequired",
    message: (machine: string, patches: readonly string[], summary: string) =>
      `${machine} has degraded after a change: ${summary}; the rollback of ${
        listedNames(patches)
      } has not shown that as the cause, so the machine gets the change again`,
    description:
      "Only release 0.5.0 reports this. It began to roll a config patch back on one machine. The fault remained, ended before the rollback, or left the node with its workload.",
    remedies: [step(
      "Look for another cause. If the patch is the cause after all, undo it. This " +
        "report blocks nothing, and ends by itself.",
      IF_UNDONE,
    )],
  },
  PatchHeld: {
    severity: "blocked",
    message: (machine: string, isRolledBack = true) =>
      about({
        message: `the change is held, because it ${
          isRolledBack ? "was rolled back" : "has failed"
        } on ${machine}`,
      }, [machine]),
    description:
      "A patch has broken a machine, so no further machine gets it. Other changes go on.",
    remedies: [Fitted.undoHeld, RETRY_PATCHES],
  },
  WaitingForHealthBaseline: {
    severity: "progress",
    message: (machine: string, finding: string) =>
      about({
        message:
          `waiting to see whether ${machine} recovers before its change is rolled out: ${finding}`,
      }, [machine]),
    description: "The next machine is unhealthy. Only lasting failures are excused after a change.",
    outlook:
      "Batuta continues when the machine recovers, or after two stabilization periods (the time that a machine must stay healthy after a change).",
  },
  WaitingForHealthyMachine: {
    severity: "progress",
    message: (regression: string) => `the rollout is waiting: ${regression}`,
    description: "A changed machine is not healthy. This is normal during a restart or a reboot.",
    outlook: NORMAL_RESTART,
  },
  RolloutStopped: {
    severity: "blocked",
    message: (regression: string) => `the rollout has stopped: ${regression}`,
    description:
      "A machine passed the health gate in this rollout and has now been unhealthy for minutes.",
    remedies: [
      Fitted.endDrains,
      Fitted.undoSuspects,
      Fitted.repairMachines,
      otherwise("Fix or undo the change.", IF_UNDONE),
    ],
  },
  LastHealthyApiServer: {
    severity: "blocked",
    message: (machine: string, others: readonly string[]) =>
      about({
        message: `${machine} runs the only healthy API server: kube-apiserver is down on ${
          others.join(", ")
        }`,
      }, others),
    description: "A rollout does not disrupt the last API server while the others are broken.",
    remedies: [
      Fitted.repairControlPlanes,
      otherwise("Fix the control planes whose API server is down.", NO_LOSS),
    ],
  },
  ProgressDeadlineExceeded: {
    severity: "actionRequired",
    message: (operations: string, deadline: string, machines: string, cause?: string) =>
      `${operations} made no progress for ${deadline}${machines && `, waiting for ${machines}`}` +
      (cause ? `: ${cause}` : ""),
    description: "No machine has advanced in an operation within the cluster's progress " +
      "deadline, and no pause, lock or window holds it. Batuta keeps trying, and undoes nothing.",
    remedies: [
      Fitted.endOverdue,
      otherwise(
        "End the cause of the wait. If the operation is only slow, raise the cluster setting progress-deadline.",
        NO_LOSS,
        "batuta ctl cluster status <cluster>",
      ),
    ],
  },
});
