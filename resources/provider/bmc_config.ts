// SPDX-License-Identifier: AGPL-3.0-or-later

/** The BMC credentials of a machine. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  BMCConfigSpecSchema,
  InfraMachineBMCConfigSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { OF_ACCOUNTS, ofProvider } from "../permissions.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";

/** The BMC credentials that a provider reads; the ID is the machine's UUID. */
export const BMCConfig = defineResource({
  type: "BMCConfigs.omni.sidero.dev",
  namespace: "infra-provider",
  schema: BMCConfigSpecSchema,
  writer: "controller",
  permissions: ofProvider("label", "read", OF_ACCOUNTS),
  access: "readOnly",
});

const READER = readBy("provider.BMCConfigController");

/** BMC credentials that an Admin supplies for a machine; the ID is the machine's UUID. */
export const InfraMachineBMCConfig = defineResource({
  type: "InfraMachineBMCConfigs.omni.sidero.dev",
  namespace: "default",
  schema: InfraMachineBMCConfigSpecSchema,
  writer: "clients",
  permissions: OF_ACCOUNTS,
  access: writable(InfraMachineBMCConfigSpecSchema, {
    reader: READER,
    fields: { ipmi: READER, api: READER },
  }),
  display: {
    printColumns: [{ name: "IPMI Address", jsonPath: "{.ipmi.address}" }, {
      name: "IPMI Username",
      jsonPath: "{.ipmi.username}",
    }],
  },
});
