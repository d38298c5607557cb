// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { SystemDiskSpecSchema } from "../../proto/gen/talos/resource/block_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The disk on which Talos is installed; the ID ends in `system-disk`. */
export const TalosSystemDisk = defineResource({
  type: "SystemDisks.block.talos.dev",
  namespace: "talos-mirror",
  schema: SystemDiskSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Disk", jsonPath: "{.diskID}" }],
  },
});
