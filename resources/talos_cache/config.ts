// SPDX-License-Identifier: AGPL-3.0-or-later

/** The cached Talos resource about a machine's configuration. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { ConfigHashSpecSchema } from "../../proto/gen/batuta/controller_state_pb.ts";
import { HIDDEN } from "./access.ts";

/** Only the hash of the machine's active configuration; the ID ends in `v1alpha1`. */
export const TalosConfigHash = defineResource({
  type: "MachineConfigs.config.talos.dev",
  schema: ConfigHashSpecSchema,
  ...HIDDEN,
});
