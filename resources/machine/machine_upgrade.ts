// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Talos upgrade of one machine. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  type MachineUpgradeSpec,
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpecSchema,
} from "../../proto/gen/batuta/upgrade_pb.ts";
import { OF_MACHINE } from "../permissions.ts";
import { MachineUpgradeStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";

/** The current step of a machine's Talos upgrade; the ID is the machine's UUID. */
export const MachineUpgrade = defineResource({
  type: "MachineUpgrades.batuta.altlinux.org",
  namespace: "default",
  schema: MachineUpgradeSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Runs", jsonPath: "{.installed.version}" },
      { name: "Target", jsonPath: "{.target.version}" },
      { name: "Status", jsonPath: "{.status}" },
    ],
  },
});

/** The error, or else the current step and its blocker. Empty if the machine needs no upgrade. */
export function describeUpgrade(spec: MachineUpgradeSpec): string {
  const { failure, error, status, obstacle: blocker } = spec;
  return failure || error || [status, blocker].filter((text) => text !== "").join(": ");
}

/** Whether upgrades continue without a machine in this state. */
export function isLeftOut(standing: UpgradeState): boolean {
  return [UpgradeState.NEW, UpgradeState.LOCKED, UpgradeState.OUT_OF_SERVICE].includes(standing);
}

/** Whether a machine that is not left out still needs an upgrade to reach a version. */
export function isPending(
  { standing, target }: MachineUpgradeSpec,
  version = target?.version,
): boolean {
  if (isLeftOut(standing)) return false;
  return standing !== UpgradeState.CURRENT || target?.version !== version;
}

/** The progress of a machine's Talos upgrade; the ID is the machine's UUID. */
export const MachineUpgradeStatus = defineResource({
  type: "MachineUpgradeStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineUpgradeStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Schematic ID", jsonPath: "{.schematicid}" },
      { name: "Talos Version", jsonPath: "{.talosversion}" },
      { name: "Phase", jsonPath: "{.phase}" },
      { name: "Status", jsonPath: "{.status}" },
      { name: "Error", jsonPath: "{.error}" },
    ],
  },
});

/** The owner of each MachineUpgrade. The name is stored. */
export const MACHINE_UPGRADE_CONTROLLER = "upgrade.MachineUpgradeController";
