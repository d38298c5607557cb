// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a machine configuration has not been generated or applied. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { Fitted } from "./fitted_remedies.ts";
import { otherwise, step } from "./advice.ts";
import { IF_REMOVED, INSTALL_DISK } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons about machine configurations. */
export const ConfigReason = defineReasons({
  InvalidConfigPatch: {
    severity: "actionRequired",
    message: (error: string) => error,
    description: "A config patch cannot be applied, or makes the machine configuration invalid. " +
      "The machine keeps its last valid configuration.",
    remedies: [{
      description: "Fix or delete the config patch.",
      command: "batuta ctl patch edit <configpatch>",
      loss: { loss: "change", loses: "the patch, if you delete it" },
    }, Fitted.undoBlockingPatches],
  },
  InvalidConfig: {
    severity: "actionRequired",
    message: (error: string) => error,
    description: "The machine configuration is invalid, or Talos rejected it.",
    remedies: [
      Fitted.undoSuspects,
      otherwise(
        "Fix the config patch or the cluster setting that sets the field in the error.",
        NO_LOSS,
        "batuta ctl patch list --cluster <cluster>",
      ),
    ],
  },
  MachineVariableMissing: {
    severity: "actionRequired",
    message: (name: string, cause: string) => `$(machine:${name}) has no value: ${cause}`,
    description:
      "A config patch uses a variable that no host name pattern or address pool provides.",
    remedies: [
      step("Annotate the machine set with a pattern or a pool, or remove the reference.", NO_LOSS),
    ],
  },
  AddressPoolExhausted: {
    severity: "actionRequired",
    message: (pool: string, holders: string) => `the pool ${pool} has no free address${holders}`,
    description: "Every address of the pool is assigned to another machine, or in use by one.",
    remedies: [{
      description: "Add a range to the pool, or remove a machine. Batuta continues automatically.",
      command: "batuta ctl get machineassignments",
      loss: IF_REMOVED,
    }],
  },
  SecretNotFound: {
    severity: "actionRequired",
    message: (name: string) => `the cluster has no secret "${name}"`,
    description: "A config patch or a manifest group refers to a secret that does not exist. " +
      "Machines and Kubernetes objects stay as they are.",
    remedies: [{
      description: 'Set the secret with "batuta ctl secret set", or remove the reference.',
      command: "batuta ctl secret list",
      loss: NO_LOSS,
    }],
  },
  NoInstallDisk: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description:
      "The server can choose none of the machine's disks, or the chosen install disk is missing.",
    remedies: [
      step("Choose another install disk, if the machine has a suitable one.", INSTALL_DISK),
      Fitted.emptyDisk,
    ],
  },
  ConfigInTryMode: {
    severity: "progress",
    message: (rollbackAfter?: string) =>
      rollbackAfter === undefined
        ? "the configuration is applied in try mode and is not confirmed yet"
        : `the machine does not answer in try mode; Talos rolls the configuration back after ${rollbackAfter}`,
    description: "Talos rolls back a network change unless the server can still reach the machine.",
    outlook: "Batuta continues when the machine answers or has rolled back its new configuration.",
  },
  ConfigRollbackOverdue: {
    severity: "actionRequired",
    message:
      "the machine has not reconnected after a configuration in try mode, which Talos should have rolled back automatically",
    description:
      "The machine stayed unreachable after Talos should have rolled back its configuration.",
    remedies: [Fitted.powerCycle],
  },
  ConfigLost: {
    severity: "actionRequired",
    message: "the machine is in maintenance although it was configured",
    description:
      "A cluster machine booted into maintenance mode, so its disk was wiped or replaced.",
    remedies: [
      Fitted.bootFromDisk,
      Fitted.reinstall,
      Fitted.replaceMachines,
      Fitted.continueReplacement,
    ],
  },
});
