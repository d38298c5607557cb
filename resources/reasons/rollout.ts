// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a change to a machine has not started. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { listedNames } from "../../lib/base/words.ts";
import { describeLock } from "../maintenance/skips.ts";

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
    nextStep: "Resume the cluster when disruptions are acceptable.",
    command: "batuta ctl rollout resume <cluster>",
  },
  AllClustersPaused: {
    severity: "blocked",
    message: (...details: PauseDetails) => `all clusters are ${describePause(...details)}`,
    description:
      "An operator paused all rollouts, installations, repairs, release channels and git sources.",
    nextStep: "End the global pause when disruptions are acceptable. Other pauses stay.",
    command: "batuta ctl rollout resume --all",
  },
  RolloutPaused: {
    severity: "blocked",
    message: (rollout: string, ...details: PauseDetails) =>
      `rollout ${rollout} is ${describePause(...details)}`,
    description: "An operator paused one rollout. No further machine gets its change.",
    nextStep: "Resume the rollout, or undo it.",
    command: "batuta ctl rollout status <cluster> --no-wait",
  },
  OutsideMaintenanceWindow: {
    severity: "blocked",
    message: (opensAt: string | undefined) =>
      opensAt === undefined
        ? "the cluster's maintenance window never opens again"
        : `the cluster's maintenance window opens at ${opensAt}`,
    description: "Disruptive changes start only during a maintenance window of the cluster.",
    nextStep: "Wait for the next maintenance window, or open a window now.",
    command: "batuta ctl cluster window open <cluster>",
  },
  ClusterLocked: {
    severity: "blocked",
    message: (note: string = "") => `the cluster is ${describeLock(note)}`,
    description: "The cluster has the annotation `omni.sidero.dev/cluster-locked`.",
    nextStep: "Unlock the cluster when it may be changed.",
    command: "batuta ctl cluster unlock <cluster>",
  },
  MachineLocked: {
    severity: "blocked",
    message: (note: string = "") => `the machine is ${describeLock(note)}`,
    description: "An operator locked the machine, so rollouts and upgrades skip it.",
    nextStep: "Unlock the machine when it may be changed.",
    command: "batuta ctl rollout resume <machine>",
  },
  WaitingForRestoreCheck: {
    severity: "blocked",
    message: "the server state was restored from a backup, and the machine has not been read yet",
    description: "After a state restore, a machine is not changed before the server has read it.",
    nextStep: "Batuta continues when it has read the machine. The RestoreCheck shows any error. " +
      "To finish the removal of a machine that is dead, release it.",
    command: "batuta ctl get restorechecks <cluster> -o yaml",
  },
  WaitingForRolloutSlot: {
    severity: "progress",
    message: (busy: readonly string[] = []) =>
      "waiting for a rollout slot" +
      (busy.length === 0 ? "" : `: ${listedNames(busy)} must finish first`),
    description: "The update strategy of the machine set limits how many machines change at once.",
    nextStep: "Batuta continues when the machines that are being changed are healthy again.",
  },
  WaitingForCanary: {
    severity: "progress",
    message: (settings: string, canary: string) =>
      `waiting for ${
        canary === "" ? "a canary" : `the canary ${canary}`
      } to test the change of ${settings}`,
    description:
      "One machine of the cluster tests a configuration change before the others get it.",
    nextStep: "Batuta continues when the canary has passed the health gate and its probes.",
  },
  ChangeFailedOnCanary: {
    severity: "blocked",
    message: (settings: string, canary: string, cause: string) =>
      `the change of ${settings} has failed on ${canary}: ${cause}`,
    description: "A change has broken another machine, so this machine does not get it.",
    nextStep: "Fix or revert the change. If it was not the cause, repair that machine, or revert " +
      "the change and apply it again.",
  },
  WaitingForRebootBaseline: {
    severity: "progress",
    message: "running the probes before the reboot",
    description:
      "Pods test a node before an upgrade or a reboot, and must pass the same tests afterwards.",
    nextStep: `Batuta continues ${AFTER_BASELINE}`,
  },
  WaitingForProbeBaseline: {
    severity: "progress",
    message: (settings: string) => `running the probes before the change of ${settings}`,
    description: "Probes run before a change too, because only those that passed must pass again.",
    nextStep: `Batuta applies the change ${AFTER_BASELINE}`,
  },
  HealthGatePending: {
    severity: "progress",
    message: (change: string, finding: string) =>
      `waiting for the health gate after ${change}: ${finding}`,
    description: "A changed machine keeps its rollout slot until it has passed the health gate.",
    nextStep: NORMAL_RESTART,
  },
  HealthGateFailed: {
    severity: "actionRequired",
    message: (change: string, finding: string, summary = "the machine fails the health gate") =>
      `${summary} after ${change}${finding && `: ${finding}`}`,
    description: "After a change, a component keeps exiting, a check keeps failing, or the " +
      "machine has not become healthy in time. The rollout has stopped.",
    nextStep: "Fix or revert the change; this machine gets the correction first. To continue " +
      "without the machine, remove it, or skip it if it is a worker.",
    command: "batuta ctl machine logs <machine>",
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
    nextStep: "Fix or revert the patch. If the cause was elsewhere, resume its rollout.",
    command: "batuta ctl rollout resume <cluster>/config",
  },
  RollbackProposed: {
    severity: "actionRequired",
    message: (summary: string, detail: string, blocker: string) =>
      `a change has failed after the health gate: ${summary}${detail && `: ${detail}`}; ` +
      `it is not rolled back, because ${blocker}`,
    description: "A config patch seems to have degraded machines that had passed the health " +
      "gate. It reaches no further machine, but Batuta cannot roll it back by itself now.",
    nextStep: "Revert or fix the patch. If the cause was elsewhere, resume its rollout.",
    command: "batuta ctl rollout undo <cluster>/<configpatch>",
  },
  PatchSuspected: {
    severity: "actionRequired",
    message: (machine: string, patches: readonly string[], summary: string) =>
      `a check fails on ${machine} after the change of ${listedNames(patches)}: ${summary}; ` +
      "nothing is rolled back, so undo the change if it is the cause",
    description: "An application or a check has begun to fail soon after a config patch passed " +
      "the health gate. A deployment or an outage looks the same, so Batuta undoes nothing.",
    nextStep: "Look for the cause, and revert the patch if it is to blame. This report blocks " +
      "nothing, and ends by itself.",
    command: "batuta ctl rollout undo <cluster>/<configpatch>",
  },
  UpgradeSuspected: {
    severity: "actionRequired",
    message: (machine: string, upgrade: string, summary: string) =>
      `a check fails on ${machine} after ${upgrade}: ${summary}; nothing is rolled back`,
    description: "An application or a check has begun to fail soon after an upgrade has " +
      "finished. A deployment or an outage looks the same, so Batuta undoes nothing.",
    nextStep: "Look for the cause. If the upgrade is to blame, adapt the application or go " +
      "back. Kubernetes cannot return to an earlier minor version. This report blocks " +
      "nothing, and ends by itself.",
  },
  RollbackDidNotHeal: {
    severity: "actionRequired",
    message: (machine: string, patches: readonly string[], summary: string) =>
      `${machine} has degraded after a change: ${summary}; the rollback of ${
        listedNames(patches)
      } has not shown that as the cause, so the machine gets the change again`,
    description:
      "Only release 0.5.0 reports this. It began to roll a config patch back on one machine. The fault remained, ended before the rollback, or left the node with its workload.",
    nextStep: "Look for another cause. If the patch is the cause after all, revert it. This " +
      "report blocks nothing, and ends by itself.",
  },
  PatchHeld: {
    severity: "blocked",
    message: (machine: string, isRolledBack = true) =>
      `the change is held, because it ${
        isRolledBack ? "was rolled back" : "has failed"
      } on ${machine}`,
    description:
      "A patch has broken a machine, so no further machine gets it. Other changes go on.",
    nextStep: "Fix or revert the patch. If the cause was elsewhere, retry the patch.",
    command: "batuta ctl rollout resume <cluster>/config",
  },
  WaitingForHealthBaseline: {
    severity: "progress",
    message: (machine: string, finding: string) =>
      `waiting to see whether ${machine} recovers before its change is rolled out: ${finding}`,
    description: "The next machine is unhealthy. Only lasting failures are excused after a change.",
    nextStep:
      "Batuta continues when the machine recovers, or after two stabilization periods (the time that a machine must stay healthy after a change).",
  },
  WaitingForHealthyMachine: {
    severity: "progress",
    message: (regression: string) => `the rollout is waiting: ${regression}`,
    description: "A changed machine is not healthy. This is normal during a restart or a reboot.",
    nextStep: NORMAL_RESTART,
  },
  RolloutStopped: {
    severity: "blocked",
    message: (regression: string) => `the rollout has stopped: ${regression}`,
    description:
      "A machine passed the health gate in this rollout and has now been unhealthy for minutes.",
    nextStep:
      "Fix or revert the change. If the machine has failed for another reason, repair it, " +
      "remove it, or skip it if it is a worker.",
  },
  LastHealthyApiServer: {
    severity: "blocked",
    message: (machine: string, others: readonly string[]) =>
      `${machine} runs the only healthy API server: kube-apiserver is down on ${others.join(", ")}`,
    description: "A rollout does not disrupt the last API server while the others are broken.",
    nextStep: "Fix or remove the control planes whose API server is down.",
  },
  ProgressDeadlineExceeded: {
    severity: "actionRequired",
    message: (operations: string, deadline: string, machines: string) =>
      `${operations} made no progress for ${deadline}${machines && `, waiting for ${machines}`}`,
    description: "No machine has advanced in an operation within the cluster's progress " +
      "deadline, and no pause, lock or window holds it. Batuta keeps trying, and undoes nothing.",
    nextStep: "End the cause of the wait, or undo the change. If the operation is only slow, " +
      "raise the cluster setting progress-deadline.",
    command: "batuta ctl cluster status <cluster>",
  },
});
