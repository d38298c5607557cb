// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Passes a machine's BMC credentials to the provider that manages the machine, and to no other
 * provider.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { one } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { BMCConfig, InfraMachineBMCConfig } from "../../../resources/provider/bmc_config.ts";
import { InfraMachine } from "../../../resources/provider/infra_machine.ts";
import { originLabels } from "../../machines/inventory/provider_labels.ts";

export function bmcConfigController(): Controller {
  return defineController({
    name: "provider.BMCConfigController",
    primary: InfraMachineBMCConfig,
    inputs: { machine: one(InfraMachine) },
    output: BMCConfig,
    keepsPrimary: false,
    plan: ({ spec }, { machine }): Plan<typeof BMCConfig> =>
      machine === undefined
        ? { kind: "destroy", reason: "no static provider has the machine" }
        : { kind: "write", spec: { config: spec }, labels: originLabels(machine.metadata.labels) },
  });
}
