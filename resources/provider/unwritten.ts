// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../cosi/resource.ts";
import {
  BMCConfigSpecSchema,
  InfraProviderCombinedStatusSpecSchema,
  MachineRequestSetSpecSchema,
  MachineRequestSetStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { refusedType } from "../access.ts";
import { OF_SERVER } from "../rights.ts";

/** Types about infrastructure providers that clients may ask for and nobody writes yet. */
export const UNWRITTEN_PROVIDER: readonly ResourceType[] = [
  // Access to the management controller of a machine, for its provider; the ID is the machine's
  // UUID.
  defineResource({
    type: "BMCConfigs.omni.sidero.dev",
    namespace: "infra-provider",
    schema: BMCConfigSpecSchema,
    writer: "nobody",
    access: "hidden",
  }),
  // What a provider reports of itself, with its health; the ID is the provider's.
  defineResource({
    type: "InfraProviderCombinedStatuses.omni.sidero.dev",
    namespace: "ephemeral",
    schema: InfraProviderCombinedStatusSpecSchema,
    writer: "nobody",
    rights: OF_SERVER,
    access: "readOnly",
    display: {
      displayType: "InfraProviderCombinedStatus",
      printColumns: [
        { name: "Name", jsonPath: "{.name}" },
        { name: "Description", jsonPath: "{.description}" },
        { name: "Version", jsonPath: "{.version}" },
        { name: "Connected", jsonPath: "{.health.connected}" },
      ],
    },
    ephemeral: true,
  }),
  // Several machines wanted of a provider, alike.
  defineResource({
    type: "MachineRequestSets.omni.sidero.dev",
    namespace: "default",
    schema: MachineRequestSetSpecSchema,
    writer: "nobody",
    rights: OF_SERVER,
    access: refusedType(
      "is not supported yet: create a MachineRequest for each machine",
    ),
    display: {
      printColumns: [{ name: "ProviderID", jsonPath: "{.providerid}" }, {
        name: "MachineCount",
        jsonPath: "{.machinecount}",
      }],
    },
  }),
  // How far a set of machine requests is; the ID is the set's.
  defineResource({
    type: "MachineRequestSetStatuses.omni.sidero.dev",
    namespace: "default",
    schema: MachineRequestSetStatusSpecSchema,
    writer: "nobody",
    rights: OF_SERVER,
    access: "readOnly",
    display: { displayType: "MachineRequestSetStatus" },
  }),
];
