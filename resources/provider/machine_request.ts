// SPDX-License-Identifier: AGPL-3.0-or-later

/** Requests for machines from a provider, and their statuses. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterMachineRequestStatusSpecSchema,
  ConfigPatchSpecSchema,
  MachineRequestSetSpecSchema,
  MachineRequestSetStatusSpecSchema,
  MachineRequestSpecSchema,
  MachineRequestStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy, relayedTo } from "../field_policy.ts";
import { FOR_OPERATORS, IN_CLUSTER, OF_SERVER, ofProvider } from "../permissions.ts";

/** Requests one machine from a provider. */
export const MachineRequest = defineResource({
  type: "MachineRequests.omni.sidero.dev",
  namespace: "infra-provider",
  schema: MachineRequestSpecSchema,
  writer: "clientsAndController",
  permissions: ofProvider("label", "hold"),
  access: writable(
    MachineRequestSpecSchema,
    relayedTo("the provider that makes the machine"),
  ),
  display: {
    printColumns: [{ name: "Talos Version", jsonPath: "{.talosversion}" }],
  },
});

/** A provider's report about a machine request; the ID is the request's ID. */
export const MachineRequestStatus = defineResource({
  type: "MachineRequestStatuses.omni.sidero.dev",
  namespace: "infra-provider",
  schema: MachineRequestStatusSpecSchema,
  writer: "clients",
  permissions: ofProvider("label", "write"),
  access: writable(MachineRequestStatusSpecSchema, relayedTo("users")),
});

// The MachineRequestSet resource, which requests a number of identical machines from an
// infrastructure provider.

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

/** The progress of a MachineRequestSet; the ID is the set's ID. */
export const MachineRequestSetStatus = defineResource({
  type: "MachineRequestSetStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineRequestSetStatusSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
});

/** The state of a machine request of a cluster. */
export const ClusterMachineRequestStatus = defineResource({
  type: "ClusterMachineRequestStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ClusterMachineRequestStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Stage", jsonPath: "{.stage}" }],
  },
});

/** A provider's request to patch a machine that it provisioned. */
export const ConfigPatchRequest = defineResource({
  type: "ConfigPatchRequests.omni.sidero.dev",
  namespace: "infra-provider",
  schema: ConfigPatchSpecSchema,
  writer: "clients",
  permissions: ofProvider("label", "write", FOR_OPERATORS),
  access: writable(ConfigPatchSpecSchema, {
    reader: readBy("config.ConfigPatchRequestController"),
    fields: {
      data: readBy("config.ConfigPatchRequestController"),
      compressedData: readBy("config.ConfigPatchRequestController"),
    },
  }),
  display: {
    sensitive: true,
  },
});
