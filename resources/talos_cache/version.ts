// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { VersionSpecSchema } from "../../proto/gen/talos/resource/runtime_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The machine's Talos version; the ID ends in `version`. */
export const TalosVersion = defineResource({
  type: "Versions.runtime.talos.dev",
  namespace: "talos-mirror",
  schema: VersionSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Name", jsonPath: "{.name}" }, {
      name: "Version",
      jsonPath: "{.version}",
    }],
  },
});
