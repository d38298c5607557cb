// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes the desired Talos version and schematic of each cluster machine. @module */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, one } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ClusterMachineTalosVersion } from "../../../resources/talos/talos_version.ts";
import { SchematicConfiguration } from "../../../resources/talos/extensions.ts";

const INPUTS = {
  schematic: one(SchematicConfiguration),
};

/** The inputs of the version, in addition to the ClusterMachine. */
export type TalosVersionFacts = FactsOf<typeof INPUTS>;

export function clusterMachineTalosVersionController(): Controller {
  return defineController({
    name: "config.ClusterMachineTalosVersionController",
    primary: ClusterMachine,
    inputs: INPUTS,
    output: ClusterMachineTalosVersion,
    plan: planClusterMachineTalosVersion,
  });
}

/** Uses the Talos version that the machine's schematic was validated for. */
export function planClusterMachineTalosVersion(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
  { schematic }: TalosVersionFacts,
): Plan<typeof ClusterMachineTalosVersion> {
  if (schematic === undefined) {
    return wait(ClusterReason.WaitingForDependency("the machine's schematic"));
  }
  return {
    kind: "write",
    labels,
    spec: { talosVersion: schematic.spec.talosVersion, schematicId: schematic.spec.schematicId },
  };
}
