// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a change could strand a machine or destroy data. @module */

import { defineReasons } from "../../base/reason.ts";

/** Declares a risk. Its message says what would be lost. */
function risk(description: string, nextStep: string) {
  return {
    severity: "actionRequired",
    message: (loss: string) => loss,
    description,
    nextStep,
    command: "batuta ctl risk list",
  } as const;
}

/** Reasons for which the risk check holds a change back. */
export const RiskReason = defineReasons({
  VolumeLockout: risk(
    "With the new configuration, a machine could not unlock or mount a volume at its next boot.",
    "Undo the change. To replace a key, add the new key in another slot and reboot first.",
  ),
  FirewallBlocksCluster: risk(
    "The ingress firewall would block a port that the machines of the cluster need between them.",
    "Add a NetworkRuleConfig that allows the port, or acknowledge the risk.",
  ),
  ImmutableSettingChanged: risk(
    "The change replaces a setting on which a running cluster depends, such as its service subnet.",
    "Restore the previous value, or acknowledge the risk if you migrate the cluster yourself.",
  ),
  UnusableConfigValue: risk(
    "Talos would accept a value, and then ignore it or fail when it uses it.",
    "Correct the value in the config patch.",
  ),
});
