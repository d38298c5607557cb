// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The MachineRequestSet resource, which requests a number of identical machines from an
 * infrastructure provider.
 *
 * @module
 */

import { defineResource } from "../../cosi/resource.ts";
import { MachineRequestSetSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { OF_SERVER } from "../permissions.ts";

const READER = readBy("provider.MachineRequestController");

/** Requests a number of identical machines from a provider. */
export const MachineRequestSet = defineResource({
  type: "MachineRequestSets.omni.sidero.dev",
  namespace: "default",
  schema: MachineRequestSetSpecSchema,
  writer: "clientsAndController",
  permissions: OF_SERVER,
  access: writable(MachineRequestSetSpecSchema, {
    reader: READER,
    fields: {
      providerId: READER,
      machineCount: READER,
      talosVersion: READER,
      extensions: READER,
      kernelArgs: READER,
      metaValues: READER,
      providerData: READER,
      grpcTunnel: READER,
    },
  }),
  display: {
    printColumns: [{ name: "ProviderID", jsonPath: "{.providerid}" }, {
      name: "MachineCount",
      jsonPath: "{.machinecount}",
    }],
  },
});

/**
 * Machines that one set can request from a provider. It limits the cost of a typo.
 *
 * @limit Machines
 */
export const MAX_REQUESTS = 1_000;
