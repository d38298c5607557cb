// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores the generated Talos configuration of every cluster machine. @module */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import type { InstallImageSource } from "../install/install_image.ts";
import { CONFIG_INPUTS, planClusterMachineConfig } from "./config_plan.ts";

export function clusterMachineConfigController(
  source: InstallImageSource,
  { isPreview = false } = {},
): Controller {
  return defineController({
    name: "config.ClusterMachineConfigController",
    primary: ClusterMachine,
    inputs: CONFIG_INPUTS,
    output: ClusterMachineConfig,
    plan: (machine, facts) => planClusterMachineConfig(machine, facts, source, isPreview),
  });
}
