// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes a machine configuration the active one. @module */

import type { Boot } from "./boot.ts";
import { stableHostname } from "../hardware.ts";
import type { MachineConfig } from "../machine_config.ts";
import { publishNodeSpecs } from "../kubernetes/node_specs.ts";
import { publishKubePrism } from "../network/kube_prism.ts";
import { publishConfig, publishHostname } from "../network/network.ts";

/** Activates a configuration and publishes the resources that derive from it. */
export function applyTo(boot: Boot, config: MachineConfig): void {
  boot.config = config;
  publishNodeSpecs(boot);
  const { disk, hardware } = boot.core;
  // Talos derives the stable host name from the node identity, not from the UUID.
  publishHostname(boot, config.facts.hostname ?? stableHostname(disk.identity ?? hardware.uuid));
  publishConfig(boot);
  publishKubePrism(boot);
  boot.core.changed.fire();
}
