// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { InfraMachineStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { relayedTo } from "../field_policy.ts";
import { FOR_OPERATORS, ofProvider } from "../permissions.ts";

/** A static provider's report about a machine; the ID is the machine's UUID. */
export const InfraMachineStatus = defineResource({
  type: "InfraMachineStatuses.omni.sidero.dev",
  namespace: "infra-provider",
  schema: InfraMachineStatusSpecSchema,
  writer: "clients",
  permissions: ofProvider("label", "write", FOR_OPERATORS),
  access: writable(InfraMachineStatusSpecSchema, relayedTo("users")),
  display: {
    printColumns: [
      { name: "Power State", jsonPath: "{.powerstate}" },
      { name: "Ready to Use", jsonPath: "{.readytouse}" },
      { name: "Last Reboot ID", jsonPath: "{.lastrebootid}" },
      { name: "Last Reboot At", jsonPath: "{.lastreboottimestamp}" },
      { name: "Installed", jsonPath: "{.installed}" },
    ],
  },
});
