// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a machine is not taken down yet, or is not back in service. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { listedNames } from "../../lib/base/words.ts";

/** Reasons of disruption budgets, health checks and requested reboots. */
export const DisruptionReason = defineReasons({
  WaitingForDisruptionBudget: {
    severity: "progress",
    message: (busy: readonly string[] = []) =>
      "waiting for the cluster's disruption budget" +
      (busy.length === 0 ? "" : `: ${listedNames(busy)} must be back first`),
    description: "The disruption budget limits how many machines of a cluster are down at once.",
    nextStep: "Batuta continues when the other machines are back in service.",
  },
  DisruptionBudgetExhausted: {
    severity: "blocked",
    message: (down: readonly string[]) =>
      `the cluster's disruption budget is used up by ${listedNames(down)}, which ${
        down.length === 1 ? "is" : "are"
      } not ready or drained on request`,
    description: "Machines that are down already count against the disruption budget.",
    nextStep: "Bring the machine back or uncordon it. To continue without it, remove it, skip it " +
      "if it is a worker, or raise the budget.",
    command: "batuta ctl cluster show <cluster>",
  },
  DrainUsesBudget: {
    severity: "actionRequired",
    message: (drained: readonly string[]) =>
      `the cluster's disruption budget is used up by ${listedNames(drained)}, which ${
        drained.length === 1 ? "is" : "are"
      } drained on request`,
    description: "A change waits for a machine that stays drained until a user uncordons it. " +
      "`ctl explain` and the web interface report this code.",
    nextStep:
      "Uncordon the machine or return it to service when its maintenance is over. To continue without it, skip it " +
      "if it is a worker, or raise the budget.",
    command: "batuta ctl machine uncordon <drained>",
  },
  MachineDrained: {
    severity: "progress",
    message: "the machine is drained on request, and counts against the disruption budget",
    description: "The node takes no pods until it is uncordoned. Upgrades and reboots of other " +
      "machines may wait for that. `ctl explain` and `ctl doctor` report this code.",
    nextStep: "Uncordon the machine when its maintenance is over.",
    command: "batuta ctl machine uncordon <machine>",
  },
  WaitingForHealthChecks: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "The cluster's health checks run before a machine is taken down.",
    nextStep: "Batuta continues when they pass.",
  },
  HealthCheckFailed: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "A health check of the cluster fails, so no further machine is taken down. This " +
      "is normal while storage rebuilds its replicas.",
    nextStep: "Batuta repeats the check. If it keeps failing, fix what it reports, or remove it.",
    command: "batuta ctl cluster show <cluster>",
  },
  WaitingForHook: {
    severity: "progress",
    message: (job: string) => `waiting for ${job}`,
    description: "The cluster's hooks run before a machine goes down, and after it is back.",
    nextStep: "Batuta continues when the Job has succeeded.",
  },
  HookFailed: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The Job of a hook fails, so only broken machines are taken down.",
    nextStep: "Fix the cause, edit the hook, or skip it with the cluster setting skip-hooks. " +
      "Batuta repeats the Job.",
    command: "batuta ctl cluster show <cluster>",
  },
  DrainingCanary: {
    severity: "progress",
    message: (detail: string) => `draining the canary before its change${detail && `: ${detail}`}`,
    description: "Stateless replicas leave the machine that tests a change.",
    nextStep: "Batuta continues when their replacements are ready.",
  },
  WaitingForReplicas: {
    severity: "progress",
    message: (detail: string) => `waiting for replicas: ${detail}`,
    description: "A node is changed only when its workloads have ready replicas on other nodes.",
    nextStep: "Batuta continues when the replicas are ready.",
  },
  ReplicaNotReady: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "A replica fails or has no room, so the rollout has stopped and the node is " +
      "uncordoned. Nothing shows that the change is the cause, so nothing is undone.",
    nextStep: "Fix the pod's error, or add the workload to the cluster setting exempt-workloads. " +
      "If a new replica has started since, resume the rollout.",
    command: "batuta ctl cluster show <cluster>",
  },
  ChangeBreaksWorkload: {
    severity: "actionRequired",
    message: (detail: string) => `the change breaks a workload: ${detail}`,
    description: "A replica fails with the change and works without it. The rollout has stopped " +
      "and the node is uncordoned.",
    nextStep:
      "Undo the change, or fix the cause and resume the rollout. To accept the failure, add " +
      "the workload to the cluster setting exempt-workloads.",
    command: "batuta ctl rollout status <cluster>",
  },
  WaitingForVolumeDetach: {
    severity: "progress",
    message: (volumes: readonly string[]) =>
      `volumes are still attached to the node: ${listedNames(volumes)}`,
    description: "A strict drain waits until the volumes of the evicted pods are detached.",
    nextStep: "Batuta continues when their VolumeAttachments are deleted.",
  },
  DisruptionCallFailed: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "A call to cordon, drain, reboot or uncordon a node has failed.",
    nextStep: "Batuta repeats the call.",
  },
  CordonUnknown: {
    severity: "blocked",
    message: () => "the Kubernetes API does not answer, so the drained node may have pods again",
    description: "A drained machine goes down only while its node is known to be cordoned.",
    nextStep: "Bring the Kubernetes API back. Batuta then continues.",
    command: "batuta ctl cluster status <cluster>",
  },
  RebootInProgress: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "A requested reboot ends when the machine has passed the health gate.",
    nextStep: "Batuta continues automatically.",
  },
  ShutdownPending: {
    severity: "progress",
    message: (detail: string) => `powering off: ${detail}`,
    description: "A machine that is taken out of service is shut down after its drain.",
    nextStep: "Batuta continues automatically.",
  },
  RebootStalled: {
    severity: "actionRequired",
    message: (detail: string) => `the machine is not back 15 minutes after its reboot: ${detail}`,
    description: "A machine has not passed the health gate after a requested reboot. It keeps " +
      "its share of the disruption budget.",
    nextStep: "Fix the machine, or cancel the reboots.",
    command: "batuta ctl rollout undo <cluster>/reboot",
  },
});
