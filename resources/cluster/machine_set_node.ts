// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineSetNodeSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../fates.ts";
import { IN_CLUSTER } from "../rights.ts";

/**
 * Binds a machine to a machine set; the ID is the machine's UUID. Those that a class picks are made in
 * the name of users, who lock and remove them like their own.
 */
export const MachineSetNode = defineResource({
  type: "MachineSetNodes.omni.sidero.dev",
  namespace: "default",
  schema: MachineSetNodeSpecSchema,
  writer: "clients",
  rights: IN_CLUSTER,
  access: writable(MachineSetNodeSpecSchema, {
    reader: readBy("cluster.ClusterMachineController"),
    fields: {},
  }),
});
