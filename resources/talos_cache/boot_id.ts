// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { BootIDSpecSchema } from "../../proto/gen/talos/resource/runtime_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** Changes with every boot of the machine; the ID ends in `boot-id`. */
export const TalosBootID = defineResource({
  type: "BootIDs.runtime.talos.dev",
  namespace: "talos-mirror",
  schema: BootIDSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Boot ID", jsonPath: "{.bootID}" }],
  },
});
