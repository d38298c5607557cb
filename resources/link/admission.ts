// SPDX-License-Identifier: AGPL-3.0-or-later

/** Machines that are refused, revoked or admitted again. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  JoinRefusalSpecSchema,
  MachineReadmissionSpecSchema,
  MachineRevocationSpecSchema,
  SharedUUIDSpecSchema,
} from "../../proto/gen/batuta/join_pb.ts";
import { OF_MACHINE, OF_SERVER } from "../permissions.ts";
import { writable } from "../access.ts";
import { readBy, relayedTo } from "../field_policy.ts";

/**
 * Why a machine with a known join token is refused; the ID is the UUID that it claims. It is
 * deleted when the machine is admitted.
 */
export const JoinRefusal = defineResource({
  type: "JoinRefusals.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: JoinRefusalSpecSchema,
  writer: "server/join/refusals.ts",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Reason", jsonPath: "{.reason}" },
      { name: "Remote Address", jsonPath: "{.remoteaddress}" },
      { name: "Code", jsonPath: "{.code}" },
    ],
  },
  ephemeral: true,
});

/**
 * An address (the ID) that sent a join request with an unknown token. No content of the request is
 * stored.
 */
export const StrangerRefusal = defineResource({
  type: "StrangerRefusals.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: JoinRefusalSpecSchema,
  writer: "server/join/refusals.ts",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Reason", jsonPath: "{.reason}" },
      { name: "Remote Address", jsonPath: "{.remoteaddress}" },
      { name: "Code", jsonPath: "{.code}" },
    ],
  },
  ephemeral: true,
});

/**
 * Marks a UUID (the ID) as duplicated. The server assigns new UUIDs to all machines but the first.
 */
export const SharedUUID = defineResource({
  type: "SharedUUIDs.batuta.altlinux.org",
  namespace: "default",
  schema: SharedUUIDSpecSchema,
  writer: "clients",
  permissions: { ...OF_MACHINE, requiresAuthIfPublic: true },
  access: writable(SharedUUIDSpecSchema, {
    reader: readBy("server/join/registered_machine.ts"),
    fields: {},
  }),
});

/** Disconnects a machine and refuses its join requests; the ID is the machine's UUID. */
export const MachineRevocation = defineResource({
  type: "MachineRevocations.batuta.altlinux.org",
  namespace: "default",
  schema: MachineRevocationSpecSchema,
  writer: "clients",
  permissions: { ...OF_MACHINE, requiresAuthIfPublic: true },
  access: writable(MachineRevocationSpecSchema, {
    reader: readBy("server/join/revocations.ts"),
    fields: { reason: relayedTo("people who list the revocations") },
  }),
  display: { printColumns: [{ name: "Reason", jsonPath: "{.reason}" }] },
});

/**
 * Admits the next machine with this UUID without its node token; the ID is the machine's UUID. It
 * is deleted when it has been used or has expired.
 */
export const MachineReadmission = defineResource({
  type: "MachineReadmissions.batuta.altlinux.org",
  namespace: "default",
  schema: MachineReadmissionSpecSchema,
  writer: "clients",
  permissions: OF_MACHINE,
  access: writable(MachineReadmissionSpecSchema, {
    reader: readBy("server/join/registered_machine.ts"),
    fields: { validFor: readBy("server/join/registered_machine.ts") },
  }),
});
