// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the configuration changes and upgrades that a machine has not received yet, for example
 * because it waits for a rollout slot, is disconnected or is locked.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, type Found, one } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  MachinePendingUpdate,
} from "../../../resources/config/machine_config.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { diffWithHeader } from "../../../talos/config/diff.ts";
import { isSameImage } from "../../config/image/system_image.ts";
import { redactedText } from "../../config/config_text.ts";
import { RUNNING_CONFIG_STATUS, UPGRADE_STATE } from "../../shared/rollout_inputs.ts";

const INPUTS = {
  config: one(ClusterMachineConfig),
  applied: RUNNING_CONFIG_STATUS,
};

/** The applied and the desired configuration of a machine. */
export type PendingFacts = FactsOf<typeof INPUTS>;

export function machinePendingUpdatesController(): Controller {
  return defineController({
    name: "config.MachinePendingUpdatesController",
    primary: ClusterMachine,
    inputs: { ...INPUTS, upgrade: UPGRADE_STATE },
    output: MachinePendingUpdate,
    keepsPrimary: false,
    plan: (machine, facts) => withUpgrade(planMachinePendingUpdate(machine, facts), facts.upgrade),
  });
}

/** Derives the difference, without secrets. */
export function planMachinePendingUpdate(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
  { config, applied }: PendingFacts,
): Plan<typeof MachinePendingUpdate> {
  if (config === undefined || (applied?.spec.clusterMachineConfigSha256 ?? "") === "") {
    return { kind: "destroy", reason: "the machine has no configuration to change yet" };
  }
  // The status has the resource version of the last configuration that was applied or rejected.
  const isKnown = applied?.spec.clusterMachineConfigVersion === String(config.metadata.version);
  if (isKnown && applied.spec.lastConfigError === "") {
    return { kind: "destroy", reason: "the configuration is applied" };
  }
  const before = applied?.spec.redactedCurrentMachineConfig ?? "";
  const configDiff = diffWithHeader(before, redactedText(config.spec.data));
  return configDiff === ""
    ? { kind: "destroy", reason: "the machine runs with an equal configuration" }
    : { kind: "write", labels, spec: { configDiff } };
}

function withUpgrade(
  plan: Plan<typeof MachinePendingUpdate>,
  record: Found<typeof MachineUpgrade>,
): Plan<typeof MachinePendingUpdate> {
  const { installed, target } = record?.spec ?? {};
  if (!record || !installed || !target || isSameImage(installed, target)) return plan;
  const upgrade = {
    fromVersion: installed.version,
    toVersion: target.version,
    fromSchematic: installed.schematic,
    toSchematic: target.schematic,
  };
  const configDiff = plan.kind === "write" ? plan.spec.configDiff ?? "" : "";
  return { kind: "write", labels: record.metadata.labels, spec: { configDiff, upgrade } };
}
