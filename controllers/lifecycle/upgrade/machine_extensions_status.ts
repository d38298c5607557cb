// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes which of the requested system extensions a machine runs. @module */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { one } from "../../../lib/cosi/inputs.ts";
import { MachineExtensionsStatusSpec_Item_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { MachineExtensions, MachineExtensionsStatus } from "../../../resources/talos/extensions.ts";
import { findExtensions } from "../../../resources/talos/renamed_extensions.ts";
import { schematicParts } from "../../../talos/config/schematic_text.ts";

export function machineExtensionsStatusController(): Controller {
  return defineController({
    name: "upgrade.MachineExtensionsStatusController",
    primary: MachineExtensions,
    inputs: { status: one(MachineStatus) },
    output: MachineExtensionsStatus,
    keepsPrimary: false,
    plan: ({ metadata: { labels }, spec: { extensions: requestedNames } }, { status }) => {
      // Machines also list extensions that are in no schematic, and list some under other names.
      const running = schematicParts(status?.spec.schematic?.raw ?? "").extensions;
      const wanted = requestedNames.flatMap((name) => findExtensions(name, running));
      const extensions = [
        ...running.map((name) => ({
          name,
          phase: wanted.includes(name) ? Phase.Installed : Phase.Removing,
        })),
        ...requestedNames.filter((name) => findExtensions(name, running).length === 0).map((
          name,
        ) => ({ name, phase: Phase.Installing })),
      ];
      return {
        kind: "write",
        labels,
        spec: { extensions, talosVersion: status?.spec.talosVersion ?? "" },
      };
    },
  });
}
