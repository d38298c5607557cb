// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { DiskSpecSchema } from "../../proto/gen/talos/resource/block_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** A disk of the machine; the ID ends in its name. */
export const TalosDisk = defineResource({
  type: "Disks.block.talos.dev",
  namespace: "talos-mirror",
  schema: DiskSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Size", jsonPath: "{.pretty_size}" },
      { name: "Read Only", jsonPath: "{.readonly}" },
      { name: "Transport", jsonPath: "{.transport}" },
      { name: "Rotational", jsonPath: "{.rotational}" },
      { name: "WWID", jsonPath: "{.wwid}" },
      { name: "Model", jsonPath: "{.model}" },
      { name: "Serial", jsonPath: "{.serial}" },
    ],
  },
});
