// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../lib/cosi/resource.ts";
import { MachineDiagnosisSpecSchema } from "../../proto/gen/batuta/incident_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** Why a cluster machine that answers is not ready; the ID is the machine's UUID. */
export const MachineDiagnosis = defineResource({
  type: "MachineDiagnoses.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: MachineDiagnosisSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Code", jsonPath: "{.code}" }, {
      name: "Message",
      jsonPath: "{.message}",
    }],
  },
  ephemeral: true,
});
