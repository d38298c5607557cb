// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Inputs for the controllers that need the result of a rollout, but not each of its steps. The
 * statuses of a changed machine are written many times, and each write would wake them all.
 *
 * @module
 */

import { narrowed, narrowedMany } from "../../lib/cosi/inputs.ts";
import type { SpecOf } from "../../lib/cosi/resource.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { TalosUpgradeStatus } from "../../resources/talos/talos_version.ts";

function withoutProgressText(spec: SpecOf<typeof MachineUpgrade> | undefined): unknown {
  return spec && { ...spec, status: "", obstacle: "", drainingPods: [] };
}

function runningConfigOf(spec: SpecOf<typeof ClusterMachineConfigStatus> | undefined): unknown {
  return spec && [
    spec.clusterMachineConfigSha256,
    spec.clusterMachineConfigVersion,
    spec.redactedCurrentMachineConfig,
    spec.lastConfigError,
    spec.preRebootBootId,
    spec.addressUpdate,
    spec.drift,
  ];
}

/** A machine's upgrade. The texts about its progress cause no reconcile. */
export const UPGRADE_STATE = narrowed(MachineUpgrade, withoutProgressText);

/** The same for all machines of a set. */
export const SET_UPGRADE_STATES = narrowedMany(
  MachineUpgrade,
  LABEL_MACHINE_SET,
  withoutProgressText,
);

/** The same for all machines of a cluster. */
export const CLUSTER_UPGRADE_STATES = narrowedMany(
  MachineUpgrade,
  LABEL_CLUSTER,
  withoutProgressText,
);

/** A cluster's Talos upgrade. The texts about its progress cause no reconcile. */
export const TALOS_UPGRADE_STATE = narrowed(
  TalosUpgradeStatus,
  (spec) => spec && { ...spec, status: "", step: "" },
);

/** The status of a machine's configuration. Its slot, its intent and its gate cause no reconcile. */
export const RUNNING_CONFIG_STATUS = narrowed(ClusterMachineConfigStatus, runningConfigOf);

/** The same for all machines of a cluster. */
export const RUNNING_CONFIG_STATUSES = narrowedMany(
  ClusterMachineConfigStatus,
  LABEL_CLUSTER,
  runningConfigOf,
);
