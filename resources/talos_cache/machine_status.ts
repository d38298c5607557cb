// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineStatusSpecSchema } from "../../proto/gen/talos/resource/runtime_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The machine's stage and its unmet readiness conditions; the ID ends in `machine`. */
export const TalosMachineStatus = defineResource({
  type: "MachineStatuses.runtime.talos.dev",
  namespace: "talos-mirror",
  schema: MachineStatusSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    displayType: "MachineStatus",
    printColumns: [{ name: "Stage", jsonPath: "{.stage}" }, {
      name: "Ready",
      jsonPath: "{.status.ready}",
    }],
  },
});
