// SPDX-License-Identifier: AGPL-3.0-or-later

/** The server's version, features and own state. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { FeaturesConfigSpecSchema, SysVersionSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { FOR_EVERYBODY, OF_SERVER } from "../permissions.ts";
import {
  BackendStatusSpecSchema,
  ResolvedNameSpecSchema,
  ServerFaultSpecSchema,
} from "../../proto/gen/batuta/status_pb.ts";
import {
  AcmeCertificateSpecSchema,
  ClockCheckpointSpecSchema,
} from "../../proto/gen/batuta/durability_pb.ts";
import { ChangePageSpecSchema } from "../../proto/gen/batuta/history_pb.ts";

/** The version of this server; one resource. */
export const SysVersion = defineResource({
  type: "SysVersions.system.sidero.dev",
  namespace: "ephemeral",
  schema: SysVersionSpecSchema,
  writer: "server/seed/seed.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  ephemeral: true,
});

/** The server's features and image factory; there is only one. */
export const FeaturesConfig = defineResource({
  type: "FeaturesConfigs.omni.sidero.dev",
  namespace: "default",
  schema: FeaturesConfigSpecSchema,
  writer: "server/seed/seed.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Workload Proxying", jsonPath: "{.enableworkloadproxying}" }],
  },
});

/** The health of the state store and the server's disks; the ID is `backend`. */
export const BackendStatus = defineResource({
  type: "BackendStatuses.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: BackendStatusSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Kind", jsonPath: "{.kind}" },
      { name: "Healthy", jsonPath: "{.healthy}" },
    ],
  },
  ephemeral: true,
});

/** A fault of the server's clock, name, certificate or network; the ID is its reason code. */
export const ServerFault = defineResource({
  type: "ServerFaults.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: ServerFaultSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
  display: { printColumns: [{ name: "Message", jsonPath: "{.message}" }] },
  ephemeral: true,
});

/** A DNS name of the server that it has resolved itself; the ID is the name. */
export const ResolvedName = defineResource({
  type: "ResolvedNames.batuta.altlinux.org",
  namespace: "default",
  schema: ResolvedNameSpecSchema,
  writer: "server/self_check/names.ts",
  access: "hidden",
});

/** The server's ACME account and certificate, which a standby takes over. There is only one. */
export const AcmeCertificate = defineResource({
  type: "AcmeCertificates.batuta.altlinux.org",
  namespace: "default",
  schema: AcmeCertificateSpecSchema,
  writer: "server/api/acme/renewal.ts",
  access: "hidden",
});

/**
 * The last time that the server confirmed. Its clock continues from this time after a restart.
 * There is only one.
 */
export const ClockCheckpoint = defineResource({
  type: "ClockCheckpoints.batuta.altlinux.org",
  namespace: "default",
  schema: ClockCheckpointSpecSchema,
  writer: "server/start/clock_checkpoint.ts",
  access: "hidden",
});

/** Marks the ChangePages that have events. */
export const LABEL_EVENTS = "batuta.altlinux.org/events";

/**
 * A page of the change history: client writes with the content before and after. The ID is the
 * number of the first change. Pages whose IDs start with `events/` have the events of one cluster.
 */
export const ChangePage = defineResource({
  type: "ChangePages.batuta.altlinux.org",
  namespace: "default",
  schema: ChangePageSpecSchema,
  writer: "server/changes/history/change_history.ts",
  access: "hidden",
  display: { sensitive: true },
});
