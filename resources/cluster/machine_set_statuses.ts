// SPDX-License-Identifier: AGPL-3.0-or-later

/** The observed state of a machine set, and its rollout slots. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  DestroyStatusSpecSchema,
  MachineSetConfigStatusSpecSchema,
  MachineSetStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER, OF_SET } from "../permissions.ts";
import { MachineSetSlotsSpecSchema } from "../../proto/gen/batuta/rollout_pb.ts";
import { MachineSetAllocationSpecSchema } from "../../proto/gen/batuta/membership_pb.ts";

/** The phase, readiness and machine counts of a set; the ID is the machine set's. */
export const MachineSetStatus = defineResource({
  type: "MachineSetStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineSetStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
});

/** Whether the machines of a set may get a new configuration; the ID is the machine set's ID. */
export const MachineSetConfigStatus = defineResource({
  type: "MachineSetConfigStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineSetConfigStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
});

/** The progress of a machine set's deletion; the ID is the machine set's ID. */
export const MachineSetDestroyStatus = defineResource({
  type: "MachineSetDestroyStatuses.omni.sidero.dev",
  namespace: "ephemeral",
  schema: DestroyStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Phase", jsonPath: "{.phase}" }],
  },
  ephemeral: true,
});

/**
 * The rollout slots of a machine set; the ID is the machine set's ID. A running machine is changed
 * only while it has a slot.
 */
export const MachineSetSlots = defineResource({
  type: "MachineSetSlots.batuta.altlinux.org",
  namespace: "default",
  schema: MachineSetSlotsSpecSchema,
  writer: "controller",
  permissions: OF_SET,
  access: "readOnly",
});

/**
 * The machines that a set lacks or must remove, and why; the ID is the machine set's ID. For a set
 * without a machine class, this resource exists only during a removal or replacement, and
 * after one that deletion protection counts.
 */
export const MachineSetAllocation = defineResource({
  type: "MachineSetAllocations.batuta.altlinux.org",
  namespace: "default",
  schema: MachineSetAllocationSpecSchema,
  writer: "controller",
  permissions: OF_SET,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Missing", jsonPath: "{.missing}" },
      { name: "Reason", jsonPath: "{.reason}" },
    ],
  },
});
