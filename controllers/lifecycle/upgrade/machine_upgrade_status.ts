// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the progress of a machine's upgrade as a MachineUpgradeStatus, the type that Omni
 * clients read.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as Step,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { MachineUpgradeStatusSpec_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import {
  describeUpgrade,
  MachineUpgrade,
  MachineUpgradeStatus,
} from "../../../resources/machine/machine_upgrade.ts";

export function machineUpgradeStatusController(): Controller {
  return defineController({
    name: "upgrade.MachineUpgradeStatusController",
    primary: MachineUpgrade,
    output: MachineUpgradeStatus,
    keepsPrimary: false,
    plan: planMachineUpgradeStatus,
  });
}

function planMachineUpgradeStatus(
  { metadata: { labels }, spec }: Resource<typeof MachineUpgrade>,
): Plan<typeof MachineUpgradeStatus> {
  const { installed, target, step, standing } = spec;
  if (installed === undefined && describeUpgrade(spec) === "") {
    return {
      kind: "destroy",
      reason: "the cluster's Talos image is not installed on the machine yet",
    };
  }
  const error = spec.failure || spec.error;
  const resting = standing === UpgradeState.CURRENT ? Phase.UpToDate : Phase.Pending;
  return {
    kind: "write",
    labels,
    spec: {
      talosVersion: target?.version ?? "",
      schematicId: target?.schematic ?? "",
      currentTalosVersion: installed?.version ?? "",
      currentSchematicId: installed?.schematic ?? "",
      phase: step === Step.NONE ? resting : Phase.Upgrading,
      status: describeUpgrade({ ...spec, failure: "", error: "" }),
      error: error && [error, ...spec.log].join("\n"),
      isMaintenance: installed === undefined,
    },
  };
}
