// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores the config patches of every cluster machine (`machine_patches.ts`). @module */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import type { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ClusterMachineConfigPatch } from "../../../resources/config/machine_config.ts";
import { PATCH_INPUTS, planClusterMachineConfigPatches } from "./machine_patches.ts";

export function clusterMachineConfigPatchesController(
  { textOf }: {
    /** The text of a patch, which clients may have compressed. */
    readonly textOf: (patch: Resource<typeof ConfigPatch>) => string;
  },
): Controller {
  return defineController({
    name: "config.ClusterMachineConfigPatchesController",
    primary: ClusterMachine,
    inputs: PATCH_INPUTS,
    output: ClusterMachineConfigPatch,
    // A patch that was reverted just before the server stopped must not continue to roll out.
    isEager: true,
    plan: (machine, facts) => planClusterMachineConfigPatches(machine, facts, textOf),
  });
}
