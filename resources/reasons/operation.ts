// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why scaling, auto-repair, a CA rotation or a Kubernetes upgrade has not finished. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { Fitted } from "./fitted_remedies.ts";
import { FIX_COMPONENT, otherwise, step } from "./advice.ts";
import { IF_REMOVED } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons of operations on a whole cluster or machine set. */
export const OperationReason = defineReasons({
  MachineSetScaling: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "A machine set is adding, removing or replacing machines.",
  },
  MachineSetOversized: {
    severity: "actionRequired",
    message: (locked: string) =>
      "no machine is named for removal" +
      (locked && `, and locked machines cannot be removed: ${locked}`),
    description:
      "A machine set has more machines than its size. They were locked when it shrank, a removal was canceled after a successor had joined, or an older release had not chosen any yet. Batuta does not choose one later.",
    remedies: [Fitted.keepSurplus, {
      description:
        "Unlock the machines that are to leave, and name them with `ctl cluster scale --remove`.",
      loss: { loss: "disk", loses: "the local volumes of those machines" },
    }],
  },
  NotEnoughMachines: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "The machine class has too few available machines for the machine set.",
    remedies: [{
      description:
        "Boot another machine of the machine class from the boot media, or check the class's provider.",
      action: "addMachine",
      loss: NO_LOSS,
    }, {
      description: "Shrink the machine set.",
      loss: { loss: "change", loses: "the larger size" },
    }],
  },
  WaitingToLeave: {
    severity: "progress",
    message: (busy = "") => "waiting to leave the cluster" + (busy && `: ${busy} must leave first`),
    description: "Control planes leave their cluster one at a time.",
    outlook: "Batuta continues when the other machines have left.",
  },
  WaitingForControlPlaneHandover: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "A control plane leaves only after another control plane can take over.",
    outlook: "Batuta continues when a remaining control plane is healthy.",
  },
  RepairInProgress: {
    severity: "progress",
    message: (step: string) => step,
    description: "Auto-repair is watching, rebooting or replacing an unhealthy machine.",
  },
  RepairBlocked: {
    severity: "blocked",
    message: (detail: string) => detail,
    description:
      "A pause, a lock, a maintenance window, another operation or a lack of available " +
      "machines blocks the next step of auto-repair.",
    remedies: [
      Fitted.liftHold,
      otherwise("End the wait that the message names, or repair the machine yourself.", NO_LOSS),
    ],
  },
  RepairAbandoned: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "Auto-repair could not recover the machine and may not replace it.",
    remedies: [Fitted.repairMachines, FIX_COMPONENT],
  },
  CARotationInProgress: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "A CA rotation waits for machines to accept the current step, or for an upgrade.",
  },
  CARotationBlocked: {
    severity: "blocked",
    message: (detail: string) => detail,
    description:
      "A CA rotation needs every machine, and one is disconnected, out of service, locked or misconfigured.",
    remedies: [
      Fitted.endDrains,
      Fitted.undoSuspects,
      Fitted.repairMachines,
      Fitted.resumeMachines,
      otherwise("Fix the error of the machine, or remove it from the cluster.", IF_REMOVED),
    ],
  },
  PodRestartStalled: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description:
      "A Kubernetes CA rotation cannot restart a system pod, or its node fails a check afterwards.",
    remedies: [
      step("Fix or delete the pod. Until then, the remaining nodes see no change of a Service.", {
        loss: "availability",
        loses: "the pod, if you delete it",
      }),
    ],
  },
  PodsPredateCA: {
    severity: "blocked",
    message: (pods: string) =>
      `these pods started before the Kubernetes CA was rotated, and may no longer trust the API: ${pods}`,
    description: "Most programs read ca.crt only when they start. This is reported for one day.",
    remedies: [{
      description: "Restart the pods that call the Kubernetes API.",
      command: "batuta ctl get podrestartstatuses <cluster> -o yaml",
      loss: { loss: "availability", loses: "those pods, while they restart" },
    }],
  },
  KubernetesUpgradeInProgress: {
    severity: "progress",
    message: (step: string) => step,
    description: "Kubernetes components are being upgraded, one machine at a time.",
  },
  KubernetesUpgradeBlocked: {
    severity: "blocked",
    message: (detail: string) => detail,
    description:
      "A Kubernetes upgrade waits for a machine that is disconnected or locked, or for " +
      "another operation.",
    remedies: [
      Fitted.endDrains,
      Fitted.undoSuspects,
      Fitted.repairMachines,
      Fitted.resumeMachines,
      otherwise("Let the operation that the message names finish.", NO_LOSS),
    ],
  },
  KubernetesUpgradeFailed: {
    severity: "actionRequired",
    message: (error: string) => error,
    description:
      "A pre-check failed, an image cannot be pulled, or an upgraded component is unhealthy.",
    remedies: [
      Fitted.repairRegistry,
      Fitted.undoKubernetes,
      otherwise("Fix the cause that the error names.", NO_LOSS),
    ],
  },
  ImagePullRetrying: {
    severity: "progress",
    isSummary: true,
    message: (error: string) => error,
    description: "A machine could not pull an image for a Kubernetes upgrade.",
    outlook: "Batuta retries automatically.",
  },
});
