// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ControllerSpecSchema } from "../../proto/gen/batuta/engine_pb.ts";
import type { TypePermissions } from "../permissions.ts";

/** The inputs and outputs of a controller; the ID is its name. */
export const Controller = defineResource({
  type: "Controllers.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: ControllerSpecSchema,
  writer: "server/start/controllers.ts",
  permissions: { read: "None", write: "Admin" } satisfies TypePermissions,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Shape", jsonPath: "{.shape}" },
      { name: "Primary", jsonPath: "{.primary.type}" },
      { name: "Output", jsonPath: "{.output.type}" },
    ],
  },
  ephemeral: true,
});
