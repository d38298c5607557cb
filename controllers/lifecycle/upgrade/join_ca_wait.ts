// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells whether an upgrade waits for the configuration that puts the join CA on GRUB's command line. @module */

import type { Found } from "../../../lib/cosi/inputs.ts";
import type {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  installArgsOf,
  joinCaArgumentsIn,
  withJoinCaArguments,
} from "../../config/image/install_arguments.ts";
import { isApplied } from "../../safety/config_risk/machine_facts.ts";
import type { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { isInlineConfig } from "../../../resources/talos/kernel_arguments.ts";

/**
 * The installer reads the configuration that the machine has. With an invalid patch the generator
 * adds nothing, and the risk check reports the loss.
 *
 * @param withCa The arguments that the machine needs.
 */
export function awaitsJoinCa(
  { current, config, told }: {
    readonly current: Found<typeof MachineUpgrade>;
    readonly config: Found<typeof ClusterMachineConfig>;
    readonly told: Found<typeof ClusterMachineConfigStatus>;
  },
  withCa: readonly string[],
): boolean {
  if (withCa.length === 0 || !told?.spec.clusterMachineConfigSha256) return false;
  if (config === undefined || config.spec.generationError !== "") return false;
  const desired = new TextDecoder().decode(config.spec.data);
  if (withJoinCaArguments(desired, withCa) !== desired) return true;
  if (joinCaArgumentsIn(desired).length === 0 || isApplied(config.spec.data, told)) return false;
  // Another pending change is no reason to wait. The machine's inline configuration is redacted.
  return current?.spec.awaitsJoinCa === true ||
    !installArgsOf(told.spec.redactedCurrentMachineConfig).some(isInlineConfig);
}
