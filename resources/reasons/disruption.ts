// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a machine is not taken down yet, or is not back in service. @module */

import { about, defineReasons } from "../../lib/base/reason.ts";
import { listedNames } from "../../lib/base/words.ts";
import { Fitted } from "./fitted_remedies.ts";
import { FIX_HEALTH_CHECK, otherwise, step } from "./advice.ts";
import { MAY_FAIL_AGAIN } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons of disruption budgets, health checks and requested reboots. */
export const DisruptionReason = defineReasons({
  WaitingForDisruptionBudget: {
    severity: "progress",
    message: (busy: readonly string[] = []) =>
      about({
        message: "waiting for the cluster's disruption budget" +
          (busy.length === 0 ? "" : `: ${listedNames(busy)} must be back first`),
      }, busy),
    description: "The disruption budget limits how many machines of a cluster are down at once.",
    outlook: "Batuta continues when the other machines are back in service.",
  },
  DisruptionBudgetExhausted: {
    severity: "blocked",
    message: (down: readonly string[]) =>
      about({
        message: `the cluster's disruption budget is used up by ${listedNames(down)}, which ${
          down.length === 1 ? "is" : "are"
        } not ready or drained on request`,
      }, down),
    description: "Machines that are down already count against the disruption budget.",
    remedies: [
      Fitted.endDrains,
      Fitted.undoSuspects,
      Fitted.repairMachines,
      otherwise("Wait until the machine is back, or raise the disruption budget.", {
        loss: "protection",
        loses: "the limit, if you raise it, so another machine goes down too",
      }, "batuta ctl cluster show <cluster>"),
    ],
  },
  DrainUsesBudget: {
    severity: "actionRequired",
    message: (drained: readonly string[]) =>
      about({
        message: `the cluster's disruption budget is used up by ${listedNames(drained)}, which ${
          drained.length === 1 ? "is" : "are"
        } drained on request`,
      }, drained),
    description: "A change waits for a machine that stays drained until a user uncordons it. " +
      "`ctl explain` and the web interface report this code.",
    remedies: [Fitted.endDrains, Fitted.skipWorkers, {
      description: "To continue meanwhile, raise the cluster setting max-unavailable.",
      loss: { loss: "protection", loses: "the limit, so another machine goes down beside it" },
    }],
  },
  MachineDrained: {
    severity: "progress",
    message: "the machine is drained on request, and counts against the disruption budget",
    description: "The node takes no pods until it is uncordoned. Upgrades and reboots of other " +
      "machines may wait for that. `ctl explain` and `ctl doctor` report this code.",
    remedies: [Fitted.endDrains],
  },
  WaitingForHealthChecks: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "The cluster's health checks run before a machine is taken down.",
    outlook: "Batuta continues when they pass.",
  },
  HealthCheckFailed: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "A health check of the cluster fails, so no further machine is taken down. This " +
      "is normal while storage rebuilds its replicas.",
    remedies: [FIX_HEALTH_CHECK, Fitted.cancelRemovals],
  },
  WaitingForHook: {
    severity: "progress",
    message: (job: string) => `waiting for ${job}`,
    description: "The cluster's hooks run before a machine goes down, and after it is back.",
    outlook: "Batuta continues when the Job has succeeded.",
  },
  HookFailed: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The Job of a hook fails, so only broken machines are taken down.",
    remedies: [{
      description: "Fix the error of the hook's Job, or edit the hook. Batuta repeats the Job.",
      action: "fixHook",
      loss: NO_LOSS,
    }, Fitted.skipFailedHooks],
  },
  DrainingCanary: {
    severity: "progress",
    message: (detail: string) => `draining the canary before its change${detail && `: ${detail}`}`,
    description: "Stateless replicas leave the machine that tests a change.",
    outlook: "Batuta continues when their replacements are ready.",
  },
  WaitingForReplicas: {
    severity: "progress",
    message: (detail: string) => `waiting for replicas: ${detail}`,
    description: "A node is changed only when its workloads have ready replicas on other nodes.",
    outlook: "Batuta continues when the replicas are ready.",
  },
  ReplicaNotReady: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "A replica fails or has no room, so the rollout has stopped and the node is " +
      "uncordoned. Nothing shows that the change is the cause, so nothing is undone.",
    remedies: [
      Fitted.deleteFailingPods,
      {
        description: "Fix the error of the pod.",
        action: "fixWorkload",
        loss: NO_LOSS,
      },
      Fitted.retryReplicas,
      Fitted.cancelRemovals,
      Fitted.undoAny,
      Fitted.acceptDowntime,
    ],
  },
  WorkloadDown: {
    severity: "blocked",
    message: (workloads: readonly string[]) =>
      `no replica has been ready since a drain: ${listedNames(workloads, 10)}`,
    description: "A drain has evicted the last ready replica of a workload, which has not come " +
      "back. Nothing waits for it. `ctl explain` reports this code.",
    remedies: [{
      description: "Fix the error of the pod, or scale the workload to zero if nobody needs it.",
      action: "fixWorkload",
      loss: NO_LOSS,
    }],
  },
  ChangeBreaksWorkload: {
    severity: "actionRequired",
    message: (detail: string) => `the change breaks a workload: ${detail}`,
    description: "A replica fails with the change and works without it. The rollout has stopped " +
      "and the node is uncordoned.",
    remedies: [
      Fitted.undoBreaking,
      Fitted.exemptFailing,
      otherwise("Adapt the workload to the change, and resume the rollout.", MAY_FAIL_AGAIN),
    ],
  },
  WaitingForGracePeriod: {
    severity: "progress",
    message: (pods: readonly string[]) =>
      `evicted pods are within their grace period: ${listedNames(pods)}`,
    description: "An evicted pod has its whole terminationGracePeriodSeconds to stop.",
    outlook: "Batuta continues when the pods have terminated.",
  },
  WaitingForVolumeDetach: {
    severity: "progress",
    message: (volumes: readonly string[]) =>
      `volumes are still attached to the node: ${listedNames(volumes)}`,
    description: "A strict drain waits until the volumes of the evicted pods are detached.",
    outlook: "Batuta continues when their VolumeAttachments are deleted.",
  },
  DisruptionCallFailed: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "A call to cordon, drain, reboot or uncordon a node has failed.",
    outlook: "Batuta repeats the call.",
  },
  CordonUnknown: {
    severity: "blocked",
    message: () => "the Kubernetes API does not answer, so the drained node may have pods again",
    description: "A drained machine goes down only while its node is known to be cordoned.",
    remedies: [step("Bring the Kubernetes API back. Batuta then continues.", NO_LOSS)],
  },
  RebootInProgress: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "A requested reboot ends when the machine has passed the health gate.",
  },
  ShutdownPending: {
    severity: "progress",
    message: (detail: string) => `powering off: ${detail}`,
    description: "A machine that is taken out of service is shut down after its drain.",
  },
  RebootStalled: {
    severity: "actionRequired",
    message: (detail: string) => `the machine is not back 15 minutes after its reboot: ${detail}`,
    description: "A machine has not passed the health gate after a requested reboot. It keeps " +
      "its share of the disruption budget.",
    remedies: [
      Fitted.cancelReboots,
      Fitted.repairAfterGate,
      otherwise(
        "Fix the component that the message names.",
        NO_LOSS,
        "batuta ctl machine logs <machine>",
      ),
    ],
  },
});
