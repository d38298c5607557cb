// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../cosi/resource.ts";
import {
  JoinTokenStatusSpecSchema,
  JoinTokenUsageSpecSchema,
  PendingMachineStatusSpecSchema,
  SiderolinkSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { FOR_OPERATORS } from "../rights.ts";

/** Types about how machines join that clients may ask for and nobody writes yet. */
export const UNWRITTEN_LINK: readonly ResourceType[] = [
  // The state and use of a join token; the ID is the secret itself.
  defineResource({
    type: "JoinTokenStatuses.omni.sidero.dev",
    namespace: "default",
    schema: JoinTokenStatusSpecSchema,
    writer: "nobody",
    access: "hidden",
    display: { displayType: "JoinTokenStatus" },
  }),
  // The token with which a machine joined; the ID is the machine's UUID.
  defineResource({
    type: "JoinTokenUsages.omni.sidero.dev",
    namespace: "default",
    schema: JoinTokenUsageSpecSchema,
    writer: "nobody",
    access: "hidden",
  }),
  // A machine that is not admitted yet; the ID is its public key.
  defineResource({
    type: "PendingMachines.omni.sidero.dev",
    namespace: "ephemeral",
    schema: SiderolinkSpecSchema,
    writer: "nobody",
    rights: FOR_OPERATORS,
    access: "readOnly",
    ephemeral: true,
  }),
  // What was done for a machine that is not admitted yet; the ID is its public key.
  defineResource({
    type: "PendingMachineStatuses.omni.sidero.dev",
    namespace: "ephemeral",
    schema: PendingMachineStatusSpecSchema,
    writer: "nobody",
    rights: FOR_OPERATORS,
    access: "readOnly",
    display: { displayType: "PendingMachineStatus" },
    ephemeral: true,
  }),
];
