// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why an infrastructure provider has not delivered or removed a machine. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { ctl } from "../../lib/base/shell.ts";
import { step } from "./advice.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons about infrastructure providers. */
export const ProviderReason = defineReasons({
  ProviderDisconnected: {
    severity: "blocked",
    message: (provider: string, error: string) =>
      `provider "${provider}" is not connected${lastError(error)}`,
    description: "The infrastructure provider sends no heartbeat.",
    remedies: [
      step("Check that the provider is running and that its key has not expired.", NO_LOSS),
    ],
  },
  ProviderNeverConnected: {
    severity: "blocked",
    message: (provider: string) => `provider "${provider}" has never connected`,
    description: "The infrastructure provider is registered but has not called the server.",
    remedies: [
      step("Create a key with `batuta ctl provider key` and start the provider with it.", NO_LOSS),
    ],
  },
  ProviderError: {
    severity: "blocked",
    message: (provider: string, error: string) => `provider "${provider}" reports: ${error}`,
    description: "The infrastructure provider reports an error.",
    remedies: [step("Read the provider's log. The provider retries by itself.", NO_LOSS)],
  },
  ProviderLacksJoinCa: {
    severity: "actionRequired",
    message: (warning: string) => warning,
    description:
      "The provider reports a release that does not pass on the built-in join CA, so its machines cannot join with TLS.",
    remedies: [
      step(
        "Run `batuta ctl provider set ID --join-transport plaintext`. Its new machines then send their tokens unencrypted.",
        { loss: "protection", loses: "the encryption of the join tokens of its new machines" },
      ),
      step(
        "If the provider was built with Omni's SDK 1.14 or later, select `tls` instead.",
        NO_LOSS,
      ),
    ],
  },
  ProviderNotFound: {
    severity: "actionRequired",
    message: (provider: string) => `provider "${provider}" is removed or not configured`,
    description: "A machine class names an infrastructure provider that the server does not have.",
    remedies: [
      step("Register the provider, or name another provider in the machine class.", NO_LOSS),
    ],
  },
  ProviderBeingRemoved: {
    severity: "progress",
    message: (machines: number) =>
      `the provider is no longer configured and is removed with its last machine (${machines} left; remove them to finish)`,
    description: "A provider that was deleted from the configuration still has machines.",
    outlook: "Remove the provider's machines to finish the removal of the infrastructure provider.",
  },
  WaitingForDeprovisioning: {
    severity: "progress",
    message: (provider: string, request: string) =>
      `provider "${provider}" has not destroyed the machine yet; if it never will: ` +
      ctl("provider", "delete", provider, "--request", request, "--force"),
    description: "The infrastructure provider is destroying the machine.",
    outlook:
      "If the provider no longer runs, force the removal. The machine may then be left behind, still running in the provider's infrastructure.",
  },
  Provisioning: {
    severity: "progress",
    message: (provider: string, hasStarted: boolean) =>
      `provider "${provider}" ${hasStarted ? "is" : "has not started"} provisioning the machine`,
    description: "The infrastructure provider is creating the machine.",
    outlook: "Batuta continues when the provider has provisioned the machine.",
  },
  ProvisionedMachineNotJoined: {
    severity: "progress",
    message: (warning: string) =>
      "the machine is provisioned and has not joined yet (it has not contacted the Batuta server)" +
      (warning && `; ${warning}`),
    description:
      "The provider has created the machine, but the machine has not contacted the server.",
    outlook: "If this lasts, check that the machine is running and can reach the server.",
  },
  WaitingForProvisionedMachines: {
    severity: "progress",
    isSummary: true,
    message: (joined: number, wanted: number, provider: string, error: string) =>
      `${joined} of ${wanted} machines of provider "${provider}" have joined${lastError(error)}`,
    description: "Some of the machines that were requested from a provider have not joined.",
    outlook:
      "Batuta continues when the machines join. `batuta ctl provider status` shows each request.",
  },
  WaitingToDeprovision: {
    severity: "progress",
    isSummary: true,
    message: (machines: string) => `${machines} must leave the cluster before being deprovisioned`,
    description: "A provider destroys a machine only after the machine has left its cluster.",
    outlook: "Batuta continues when the machine has left its cluster.",
  },
  ProviderDoesNotOwnMachine: {
    severity: "actionRequired",
    message: (machine: string, provider: string) =>
      `machine ${machine} did not join with the token of provider "${provider}" and stays in its cluster, because the provider may remove only its own machines`,
    description: "A provider may remove only machines that joined with its own join token.",
    remedies: [{
      description:
        "If the machine should leave its cluster, remove it with `batuta ctl delete machinesetnode`.",
      loss: { loss: "disk", loses: "its local volumes" },
    }],
  },
  MachineNotAccepted: {
    severity: "blocked",
    message: (isRejected: boolean) => `the machine is ${isRejected ? "rejected" : "not accepted"}`,
    description: "A bare-metal machine can be used only after an operator has accepted it.",
    remedies: [{
      description: "Accept the machine with `batuta ctl provider accept --wipe`.",
      loss: { loss: "disk", loses: "the content of all its disks" },
    }],
  },
  ProviderMachineCordoned: {
    severity: "blocked",
    message: "the machine is cordoned at its bare-metal provider, so no cluster may take it",
    description: "An operator cordoned the bare-metal machine, so no cluster may take it.",
    remedies: [step("Uncordon the machine with `batuta ctl provider uncordon`.", NO_LOSS)],
  },
  WaitingForProviderWipe: {
    severity: "progress",
    message: "the provider has not wiped the machine yet",
    description: "A bare-metal machine is wiped before a cluster may take it.",
    outlook: "If this lasts, check that the provider can reach the machine's BMC.",
  },
  WaitingForProviderPowerOn: {
    severity: "progress",
    message: "the provider has not started the machine with the cluster's Talos version yet",
    description: "The bare-metal provider is powering on the machine for its cluster.",
    outlook: "Batuta continues when the machine has booted.",
  },
});

function lastError(error: string): string {
  return error === "" ? "" : `; last error: ${error}`;
}
