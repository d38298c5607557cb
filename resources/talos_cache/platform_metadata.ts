// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { PlatformMetadataSpecSchema } from "../../proto/gen/talos/resource/runtime_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/**
 * The machine's platform metadata, such as region, zone and instance; the ID ends in
 * `platformmetadata`.
 */
export const TalosPlatformMetadata = defineResource({
  type: "PlatformMetadatas.talos.dev",
  namespace: "talos-mirror",
  schema: PlatformMetadataSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Platform", jsonPath: "{.platform}" },
      { name: "Type", jsonPath: "{.instanceType}" },
      { name: "Region", jsonPath: "{.region}" },
      { name: "Zone", jsonPath: "{.zone}" },
    ],
  },
});
