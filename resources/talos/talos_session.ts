// SPDX-License-Identifier: AGPL-3.0-or-later

/** Connections to a machine's Talos API, and their credentials. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  TalosSessionSpecSchema,
  TalosSessionStatusSpecSchema,
} from "../../proto/gen/batuta/talos_pb.ts";
import { OF_MACHINE } from "../permissions.ts";
import { TalosConfigSpecSchema } from "../../proto/gen/omni/specs_pb.ts";

/**
 * The settings of the server's connection to a machine's Talos API; the ID is the machine's UUID.
 */
export const TalosSession = defineResource({
  type: "TalosSessions.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: TalosSessionSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Address", jsonPath: "{.address}" },
      { name: "Cluster", jsonPath: "{.cluster}" },
    ],
  },
  ephemeral: true,
});

/** The status of the server's connection to a machine's Talos API; the ID is the machine's UUID. */
export const TalosSessionStatus = defineResource({
  type: "TalosSessionStatuses.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: TalosSessionStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Connected", jsonPath: "{.connected}" },
      { name: "Last Error", jsonPath: "{.lasterror}" },
    ],
  },
  ephemeral: true,
});

/** The Talos API credentials for a cluster's machines; the ID is the cluster's name. */
export const TalosConfig = defineResource({
  type: "TalosConfigs.omni.sidero.dev",
  namespace: "default",
  schema: TalosConfigSpecSchema,
  writer: "controller",
  access: "hidden",
});
