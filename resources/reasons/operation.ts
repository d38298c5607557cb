// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why scaling, auto-repair, a CA rotation or a Kubernetes upgrade has not finished. @module */

import { defineReasons } from "../../lib/base/reason.ts";

/** Reasons of operations on a whole cluster or machine set. */
export const OperationReason = defineReasons({
  MachineSetScaling: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "A machine set is adding, removing or replacing machines.",
    nextStep: "Batuta continues automatically.",
  },
  MachineSetOversized: {
    severity: "actionRequired",
    message: (locked: string) =>
      "no machine is named for removal" +
      (locked && `, and locked machines cannot be removed: ${locked}`),
    description:
      "A machine set has more machines than its size. They were locked when it shrank, or an older release had not chosen any yet. Batuta does not choose one later.",
    nextStep:
      "Name the machines with `batuta ctl cluster scale --remove`, after unlocking them, or raise the size of the machine set.",
  },
  NotEnoughMachines: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "The machine class has too few available machines for the machine set.",
    nextStep:
      "Add machines that match the class, check its provider if it has one, or shrink the machine set.",
    command: "batuta ctl machine list",
  },
  WaitingToLeave: {
    severity: "progress",
    message: (busy = "") => "waiting to leave the cluster" + (busy && `: ${busy} must leave first`),
    description: "Control planes leave their cluster one at a time.",
    nextStep: "Batuta continues when the other machines have left.",
  },
  WaitingForControlPlaneHandover: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "A control plane leaves only after another control plane can take over.",
    nextStep: "Batuta continues when a remaining control plane is healthy.",
  },
  RepairInProgress: {
    severity: "progress",
    message: (step: string) => step,
    description: "Auto-repair is watching, rebooting or replacing an unhealthy machine.",
    nextStep: "Batuta continues automatically.",
  },
  RepairBlocked: {
    severity: "blocked",
    message: (detail: string) => detail,
    description:
      "A pause, a lock, a maintenance window, another operation or a lack of available " +
      "machines blocks the next step of auto-repair.",
    nextStep: "Resolve the condition that blocks auto-repair, or repair the machine yourself.",
  },
  RepairAbandoned: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "Auto-repair could not recover the machine and may not replace it.",
    nextStep: "Repair or replace the machine yourself.",
    command: "batuta ctl cluster status <cluster>",
  },
  CARotationInProgress: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "A CA rotation waits for machines to accept the current step, or for an upgrade.",
    nextStep: "Batuta continues automatically.",
  },
  CARotationBlocked: {
    severity: "blocked",
    message: (detail: string) => detail,
    description:
      "A CA rotation needs every machine, and one is disconnected, out of service, locked or misconfigured.",
    nextStep:
      "Reconnect, unlock or fix the machine, or remove it from the cluster, so that the CA rotation can continue.",
    command: "batuta ctl cluster status <cluster>",
  },
  PodRestartStalled: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description:
      "A Kubernetes CA rotation cannot restart a system pod, or its node fails a check afterwards.",
    nextStep: "Fix or delete the pod. Until then, the remaining nodes see no change of a Service.",
  },
  PodsPredateCA: {
    severity: "blocked",
    message: (pods: string) =>
      `these pods started before the Kubernetes CA was rotated, and may no longer trust the API: ${pods}`,
    description: "Most programs read ca.crt only when they start. This is reported for one day.",
    nextStep: "Restart the pods that call the Kubernetes API.",
    command: "batuta ctl get podrestartstatuses <cluster> -o yaml",
  },
  KubernetesUpgradeInProgress: {
    severity: "progress",
    message: (step: string) => step,
    description: "Kubernetes components are being upgraded, one machine at a time.",
    nextStep: "Batuta continues automatically.",
  },
  KubernetesUpgradeBlocked: {
    severity: "blocked",
    message: (detail: string) => detail,
    description:
      "A Kubernetes upgrade waits for a machine that is disconnected or locked, or for " +
      "another operation.",
    nextStep: "Resolve the condition that blocks the Kubernetes upgrade.",
    command: "batuta ctl cluster status <cluster>",
  },
  KubernetesUpgradeFailed: {
    severity: "actionRequired",
    message: (error: string) => error,
    description:
      "A pre-check failed, an image cannot be pulled, or an upgraded component is unhealthy.",
    nextStep: "Fix the cause that the error names, or roll back the upgrade.",
  },
  ImagePullRetrying: {
    severity: "progress",
    isSummary: true,
    message: (error: string) => error,
    description: "A machine could not pull an image for a Kubernetes upgrade.",
    nextStep: "Batuta retries automatically.",
  },
});
