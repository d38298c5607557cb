// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a Talos upgrade has not finished. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { Fitted } from "./fitted_remedies.ts";
import { FIX_HEALTH_CHECK, otherwise, step } from "./advice.ts";
import { IF_REMOVED } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons of Talos upgrades. */
export const UpgradeReason = defineReasons({
  TalosUpgradeInProgress: {
    severity: "progress",
    message: (step: string) => step,
    description: "The machine is being upgraded to another Talos version or schematic.",
  },
  WaitingForUpgradeOrder: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "Control planes are upgraded first, one at a time, and then workers by the " +
      "upgrade strategy of their machine set.",
    outlook: "Batuta continues when the machines ahead of this one are upgraded.",
  },
  UpgradeWaitsForOtherOperation: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "A Talos upgrade does not start during a CA rotation, a Kubernetes upgrade of a " +
      "control plane, an etcd restore, or before etcd is bootstrapped.",
    outlook: "Batuta continues the upgrade when the other operation has finished.",
  },
  UpgradeWaitsForMachine: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "A machine that must be upgraded is unreachable.",
    remedies: [
      Fitted.endDrains,
      Fitted.undoSuspects,
      Fitted.repairMachines,
      otherwise("Bring the unreachable machine back, or remove it from the cluster.", IF_REMOVED),
    ],
  },
  UpgradeCheckFailed: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "A health check of the cluster fails, so no further machine is upgraded.",
    remedies: [FIX_HEALTH_CHECK, Fitted.cancelRemovals],
  },
  UpgradeNotPossible: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The upgrade would fail or would harm the machine or the cluster. Nothing was " +
      "changed.",
    remedies: [
      Fitted.addThirdControlPlane,
      Fitted.undoTalos,
      otherwise("Remove the cause that the message names.", NO_LOSS),
    ],
  },
  InstallerPullFailed: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The machine cannot pull the installer image. Batuta retries every 30 seconds.",
    remedies: [{
      description:
        "Make the installer image available: check that it exists, and that the machine can reach its registry.",
      command: "batuta ctl machine logs <machine>",
      action: "fixRegistry",
      loss: NO_LOSS,
    }, Fitted.undoTalos],
  },
  EtcdDowngradeFailed: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description:
      "The target Talos version ships an older etcd, and etcd has not migrated its data " +
      "within 2 minutes. The machine's system is unchanged.",
    remedies: [
      step(
        "Make all etcd members healthy, or set the newer Talos version again to cancel the downgrade.",
        { loss: "change", loses: "the downgrade, if you cancel it" },
      ),
    ],
  },
  TalosUpgradeStalled: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The machine does not install or reboot, or has not reconnected within 15 " +
      "minutes.",
    remedies: [
      Fitted.restart,
      Fitted.repairMachines,
      otherwise("Check the machine's console.", NO_LOSS, "batuta ctl machine logs <machine>"),
    ],
  },
  TalosUpgradeFailed: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The installer failed, Talos booted its previous version again, or the machine " +
      "did not pass the health gate. Batuta does not retry automatically.",
    remedies: [
      Fitted.undoSuspects,
      Fitted.retryUpgrade,
      Fitted.repairMachines,
    ],
  },
  SchematicUnavailable: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description:
      "The image factory or the offline bundles cannot provide an image with the requested extensions, kernel " +
      "arguments or version.",
    remedies: [
      step(
        "Correct the extensions, kernel arguments or version, make the image factory reachable, or import a bundle. Batuta retries every 30 seconds.",
        NO_LOSS,
      ),
      Fitted.undoTalos,
    ],
  },
  KernelArgsPending: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "The machine does not run with the requested kernel arguments yet.",
    outlook:
      "Batuta applies the kernel arguments with an upgrade when the machine is connected and in a " +
      "cluster.",
  },
  InstallingTalos: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "Talos is being installed on the machine's disk, or upgraded before the machine " +
      "gets its first configuration.",
  },
  InstallationNeedsReboot: {
    severity: "actionRequired",
    message: (error: string) =>
      `the installation failed, and is tried again when the machine has booted from its boot media: ${error}`,
    description: "The installer stopped after it had partitioned the disk. Batuta has wiped the " +
      "incomplete system, but Talos refuses a second installation in the same boot.",
    remedies: [{
      description:
        "Check the install disk, make sure that the boot media are still attached, and reboot the machine with `ctl machine reboot`.",
      command: "batuta ctl machine logs <machine>",
      loss: NO_LOSS,
    }],
  },
  InstallationIncomplete: {
    severity: "actionRequired",
    message: (error: string) =>
      `the installation failed, and may have left a disk that cannot boot: ${error}`,
    description: "Up to Talos 1.13 a machine installs itself, and only onto a disk without a " +
      "system. Batuta retries if the machine returns with an empty disk.",
    remedies: [{
      description:
        "Check the install disk. If the machine returns with the incomplete system, which has no data yet, reset " +
        "Talos from the menu of its boot media.",
      command: "batuta ctl machine logs <machine>",
      loss: { loss: "disk", loses: "the incomplete system on its install disk, if you reset it" },
    }],
  },
  InstallationFailed: {
    severity: "actionRequired",
    message: (error: string) => `the installation failed and is tried again: ${error}`,
    description: "Talos could not be installed. Batuta retries with a backoff of up to 30 minutes.",
    remedies: [{
      description: "Check the install disk, and that the machine can pull the installer image.",
      command: "batuta ctl machine logs <machine>",
      loss: NO_LOSS,
    }],
  },
});
