// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineSetSlotsSpecSchema } from "../../proto/gen/batuta/rollout_pb.ts";
import { OF_SET } from "../rights.ts";

/**
 * Which machines of a set may be changed at this moment; the ID is the machine set's. A machine that
 * runs its cluster's configuration is told nothing without a slot.
 */
export const MachineSetSlots = defineResource({
  type: "MachineSetSlots.batuta.altlinux.org",
  namespace: "default",
  schema: MachineSetSlotsSpecSchema,
  writer: "controller",
  rights: OF_SET,
  access: "readOnly",
});
