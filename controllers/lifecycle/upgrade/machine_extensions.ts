// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes the system extensions that users request for each machine. @module */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineExtensions } from "../../../resources/talos/extensions.ts";
import { REQUESTED_EXTENSIONS } from "../../config/image/image_settings.ts";

export function machineExtensionsController(): Controller {
  return defineController({
    name: "upgrade.MachineExtensionsController",
    primary: ClusterMachine,
    inputs: { extensions: REQUESTED_EXTENSIONS },
    output: MachineExtensions,
    keepsPrimary: false,
    plan: ({ metadata: { labels } }, { extensions }) =>
      extensions === undefined
        ? { kind: "destroy", reason: "no extensions are requested" }
        : { kind: "write", labels, spec: { extensions } },
  });
}
