// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the controllers that generate machine configurations on the previewed state, without
 * writing.
 *
 * @module
 */

import { messageOf } from "../../../lib/base/reason.ts";
import { clusterConfigVersionController } from "../../../controllers/clusters/cluster_config_version.ts";
import { clusterEndpointController } from "../../../controllers/clusters/cluster_endpoint.ts";
import { planAssignment } from "../../../controllers/config/generate/assignment_plan.ts";
import { clusterMachineConfigController } from "../../../controllers/config/generate/cluster_machine_config.ts";
import { clusterMachineConfigPatchesController } from "../../../controllers/config/generate/cluster_machine_config_patches.ts";
import {
  CONFIG_INPUTS,
  hashUserInputs,
} from "../../../controllers/config/generate/config_inputs.ts";
import {
  imageOfMachine,
  type InstallImageSource,
} from "../../../controllers/config/install/install_image.ts";
import { machineInstallDiskStatusController } from "../../../controllers/config/install/machine_install_disk_status.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import { mappedOf, readInputs } from "../../../lib/cosi/inputs.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { ClusterEndpoint } from "../../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
} from "../../../resources/config/machine_config.ts";
import type { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { MachineAssignment } from "../../../resources/config/machine_assignment.ts";
import type { ManifestGroup } from "../../../resources/kubernetes/manifests.ts";
import type { Overlay } from "../../api/overlay.ts";
import { derive, readerOf } from "./context.ts";
import { digestOf } from "./input_digest.ts";

/** The inputs of machine config generation that do not come from the state. */
export interface ConfigSources {
  readonly installImages: InstallImageSource;
  /** The text of a patch or a manifest group, which clients may have compressed. */
  readonly patchText: (resource: Resource<typeof ConfigPatch> | ManifestGroup) => string;
}

/** A generated configuration with its secrets, a generation error, or the reason for waiting. */
export type Generated = { readonly data: Uint8Array } | { readonly error: string } | {
  readonly waiting: string;
};

/** Each step writes its output for one machine into the overlay. */
export interface Configs extends ConfigSources {
  /** The types that any step reads. */
  readonly sourceTypes: readonly ResourceType[];
  /** Equal for two machines, or for one machine in two states, that get the same configuration. */
  hashInputs(state: StateView, id: string): Promise<string>;
  /** Writes the output for a cluster. */
  pinSources(state: Overlay, cluster: string): Promise<unknown>;
  collectPatches(state: Overlay, id: string): Promise<unknown>;
  chooseDisk(state: Overlay, id: string): Promise<unknown>;
  generate(state: Overlay, id: string): Promise<Generated>;
}

/** Creates the steps. */
export function createConfigs({ installImages, patchText }: ConfigSources): Configs {
  const controllers = {
    pin: clusterConfigVersionController(),
    patches: clusterMachineConfigPatchesController({ textOf: patchText }),
    disk: machineInstallDiskStatusController(),
    config: clusterMachineConfigController(installImages, { isPreview: true }),
  };
  const [collect, generate] = [stepOf(controllers.patches), stepOf(controllers.config)];
  const [pin, list] = [stepOf(controllers.pin), stepOf(clusterEndpointController())];
  return {
    installImages,
    patchText,
    sourceTypes: [
      ...new Set(
        Object.values(controllers).flatMap((each) =>
          each.shape === "transform" ? mappedOf(each.inputs).map(({ type }) => type) : []
        ),
      ),
    ],
    hashInputs: (state, id) => hashInputs(state, id, installImages),
    async pinSources(state, cluster) {
      await pin(state, cluster);
      // The entries of a list that exists follow the membership later, as an inert change.
      if (!peekResource(state, ClusterEndpoint, cluster)?.spec.ownAddresses) {
        await list(state, cluster);
      }
    },
    async collectPatches(state, id) {
      await collect(state, id);
      if (!peekResource(state, ClusterMachineConfigPatch, id)?.spec.missingVariables.length) return;
      const spec = planAssignment(state, id);
      if (spec !== undefined) derive(state, MachineAssignment, id, { spec });
      await collect(state, id);
    },
    chooseDisk: stepOf(controllers.disk),
    async generate(state, id) {
      const dependents = () => {
        const origin = peekResource(state, ClusterMachineConfig, id)?.spec.origin;
        return origin?.dependentsSha256
          ? `${origin.dependentsSha256} ${origin.dependentPatches}`
          : "";
      };
      let [waiting, known] = ["", ""];
      // Each run finds one more patch that is not valid without a held one.
      do {
        known = dependents();
        waiting = await generate(state, id);
      } while (dependents() !== known);
      const spec = peekResource(state, ClusterMachineConfig, id)?.spec;
      if (waiting !== "" || spec === undefined) return { waiting };
      return spec.generationError === "" ? { data: spec.data } : { error: spec.generationError };
    },
  };
}

/**
 * Most edits of a Cluster reach no configuration, and each machine has another status. So these
 * inputs count only with the parts that the generator reads.
 */
async function hashInputs(
  state: StateView,
  id: string,
  source: InstallImageSource,
): Promise<string> {
  const machine = peekResource(state, ClusterMachine, id);
  if (machine === undefined) return "";
  const facts = await readInputs(CONFIG_INPUTS, machine, readerOf(state));
  const { cluster: _, settings, status, ...rest } = facts;
  const image = facts.version && imageOfMachine(facts.genOptions, facts.version, source, settings);
  const { clusterMachineConfigSha256, applyingSha256, gate } = status?.spec ?? {};
  const progress = [clusterMachineConfigSha256, applyingSha256, gate];
  return digestOf([machine, rest, hashUserInputs(facts), image, progress]);
}

/** Wraps a transform controller as a step, which returns why it wrote nothing, or "" otherwise. */
function stepOf(controller: Controller): (state: Overlay, id: string) => Promise<string> {
  if (controller.shape !== "transform") throw new TypeError(`${controller.name} is not pure`);
  return async (state, id) => {
    const primary = peekResource(state, controller.primary, id);
    if (primary === undefined) return "the machine is gone";
    const plan = controller.plan(
      primary,
      await readInputs(controller.inputs, primary, { ...readerOf(state), view: state }),
    );
    if (plan.kind !== "write") return plan.kind === "wait" ? messageOf(plan.reason) : plan.reason;
    if ("spec" in plan) derive(state, controller.output.type, id, plan);
    return "";
  };
}
