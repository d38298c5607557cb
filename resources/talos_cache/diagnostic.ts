// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { DiagnosticSpecSchema } from "../../proto/gen/talos/resource/runtime_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** A problem that Talos detected on the machine. */
export const TalosDiagnostic = defineResource({
  type: "Diagnostics.runtime.talos.dev",
  namespace: "talos-mirror",
  schema: DiagnosticSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Message", jsonPath: "{.message}" }],
  },
});
