// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ImageFactorySchematicSpecSchema } from "../../proto/gen/talos/resource/runtime_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The schematic of the machine's image; the ID ends in `image-factory-schematic`. */
export const TalosImageFactorySchematic = defineResource({
  type: "ImageFactorySchematics.runtime.talos.dev",
  namespace: "talos-mirror",
  schema: ImageFactorySchematicSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Schematic ID", jsonPath: "{.schematicId}" }, {
      name: "Flavor",
      jsonPath: "{.flavor}",
    }, { name: "API URL", jsonPath: "{.apiUrl}" }],
  },
});
