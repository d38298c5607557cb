// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../lib/cosi/resource.ts";
import {
  PendingMachineStatusSpecSchema,
  SiderolinkSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { FOR_OPERATORS } from "../permissions.ts";

/**
 * Omni API types for joining machines that are declared for compatibility. Nothing writes them yet.
 */
export const UNWRITTEN_LINK: readonly ResourceType[] = [
  // A machine that is not admitted yet; the ID is its public key.
  defineResource({
    type: "PendingMachines.omni.sidero.dev",
    namespace: "ephemeral",
    schema: SiderolinkSpecSchema,
    writer: "nobody",
    permissions: FOR_OPERATORS,
    access: "readOnly",
    ephemeral: true,
  }),
  // The status of a machine that is not admitted yet; the ID is its public key.
  defineResource({
    type: "PendingMachineStatuses.omni.sidero.dev",
    namespace: "ephemeral",
    schema: PendingMachineStatusSpecSchema,
    writer: "nobody",
    permissions: FOR_OPERATORS,
    access: "readOnly",
    ephemeral: true,
  }),
];
