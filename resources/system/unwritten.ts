// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../lib/cosi/resource.ts";
import {
  AdvertisedEndpointsSpecSchema,
  CertRefreshTickSpecSchema,
  DBVersionSpecSchema,
  LabelsCompletionSpecSchema,
  NotificationSpecSchema,
  SupportSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { FOR_EVERYBODY, OF_SERVER } from "../permissions.ts";

/** Omni API types about the server that are declared for compatibility. Nothing writes them yet. */
export const UNWRITTEN_SYSTEM: readonly ResourceType[] = [
  // The advertised URL of the API; there is only one.
  defineResource({
    type: "AdvertisedEndpoints.omni.sidero.dev",
    namespace: "virtual",
    schema: AdvertisedEndpointsSpecSchema,
    writer: "nobody",
    permissions: FOR_EVERYBODY,
    access: "readOnly",
    display: {
      printColumns: [{ name: "gRPC API URL", jsonPath: "{.grpcapiurl}" }],
    },
    ephemeral: true,
  }),
  // A trigger for certificate renewal.
  defineResource({
    type: "CertRefreshTicks.system.sidero.dev",
    namespace: "ephemeral",
    schema: CertRefreshTickSpecSchema,
    writer: "nobody",
    permissions: OF_SERVER,
    access: "readOnly",
    ephemeral: true,
  }),
  // The migration version of the stored resources; there is only one.
  defineResource({
    type: "DBVersions.system.sidero.dev",
    namespace: "default",
    schema: DBVersionSpecSchema,
    writer: "nobody",
    permissions: OF_SERVER,
    access: "readOnly",
  }),
  // Labels that are in use, for completion.
  defineResource({
    type: "LabelsCompletions.omni.sidero.dev",
    namespace: "virtual",
    schema: LabelsCompletionSpecSchema,
    writer: "nobody",
    permissions: OF_SERVER,
    access: "readOnly",
    ephemeral: true,
  }),
  // A message that a dashboard shows.
  defineResource({
    type: "Notifications.omni.sidero.dev",
    namespace: "ephemeral",
    schema: NotificationSpecSchema,
    writer: "nobody",
    permissions: FOR_EVERYBODY,
    access: "readOnly",
    ephemeral: true,
  }),
  // The support services that are available for this server; there is only one.
  defineResource({
    type: "Supports.omni.sidero.dev",
    namespace: "virtual",
    schema: SupportSpecSchema,
    writer: "nobody",
    permissions: FOR_EVERYBODY,
    access: "readOnly",
    display: {
      printColumns: [{ name: "SupportEnabled", jsonPath: "{.supportenabled}" }],
    },
    ephemeral: true,
  }),
];
