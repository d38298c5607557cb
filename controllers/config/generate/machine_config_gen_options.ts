// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Collects the version, schematic and platform that determine a machine's installer image.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, one } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { MachineConfigGenOption } from "../../../resources/config/machine_config.ts";
import { ANNOTATION_TALOS_VERSION } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterMachineTalosVersion } from "../../../resources/talos/talos_version.ts";
import { RUNS_SIGNED_IMAGE } from "../image/running_image.ts";
import { UPGRADE_STATE } from "../../shared/rollout_inputs.ts";

const INPUTS = {
  wanted: one(ClusterMachineTalosVersion),
  upgrade: UPGRADE_STATE,
  current: one(MachineConfigGenOption),
  isSigned: RUNS_SIGNED_IMAGE,
};

/** The inputs of the options, in addition to the MachineStatus. */
export type GenOptionsFacts = FactsOf<typeof INPUTS>;

export function machineConfigGenOptionsController(): Controller {
  return defineController({
    name: "config.MachineConfigGenOptionsController",
    primary: MachineStatus,
    inputs: INPUTS,
    output: MachineConfigGenOption,
    plan: planMachineConfigGenOptions,
  });
}

/** Collects the installer image's fields. The version is empty for a machine outside a cluster. */
export function planMachineConfigGenOptions(
  { spec }: Resource<typeof MachineStatus>,
  { wanted, upgrade, current, isSigned }: GenOptionsFacts,
): Plan<typeof MachineConfigGenOption> {
  const before = current?.spec.installImage;
  const installed = upgrade?.spec.installed;
  // The image in a configuration is used only to install, so an upgrade does not change it.
  const isKept = wanted !== undefined && Boolean(before?.talosVersion) &&
    (upgrade === undefined || installed !== undefined);
  const image = isKept ? before : wanted?.spec;
  const isUpgraded = installed !== undefined && installed.version !== image?.talosVersion;
  const security = spec.securityState;
  const secureBoot = Boolean(
    security?.secureBoot || (isKept ? before?.securityState?.secureBoot : isSigned),
  );
  return {
    kind: "write",
    annotations: isUpgraded ? { [ANNOTATION_TALOS_VERSION]: installed.talos } : {},
    spec: {
      installImage: {
        talosVersion: image?.talosVersion ?? "",
        schematicId: image?.schematicId ?? "",
        schematicInitialized: spec.schematic !== undefined,
        schematicInvalid: spec.schematic?.invalid ?? false,
        platform: spec.platformMetadata?.platform ?? "",
        ...(security === undefined ? {} : { securityState: { ...security, secureBoot } }),
      },
    },
  };
}
