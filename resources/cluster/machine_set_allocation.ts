// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineSetAllocationSpecSchema } from "../../proto/gen/batuta/membership_pb.ts";
import { OF_SET } from "../rights.ts";

/**
 * Which machines a set still lacks or has to give up, and why; the ID is the machine set's. A set
 * whose machines are named has one only while some of them leave or are replaced.
 */
export const MachineSetAllocation = defineResource({
  type: "MachineSetAllocations.batuta.altlinux.org",
  namespace: "default",
  schema: MachineSetAllocationSpecSchema,
  writer: "controller",
  rights: OF_SET,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Missing", jsonPath: "{.missing}" },
      { name: "Reason", jsonPath: "{.reason}" },
    ],
  },
});
