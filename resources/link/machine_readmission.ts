// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineReadmissionSpecSchema } from "../../proto/gen/batuta/join_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../fates.ts";
import { OF_MACHINE } from "../rights.ts";

/**
 * Lets the next machine with a valid join token and this UUID, which is the ID, into its place without
 * the node token. It goes when the machine has come, or when its time is over.
 */
export const MachineReadmission = defineResource({
  type: "MachineReadmissions.batuta.altlinux.org",
  namespace: "default",
  schema: MachineReadmissionSpecSchema,
  writer: "clients",
  rights: OF_MACHINE,
  access: writable(MachineReadmissionSpecSchema, {
    reader: readBy("server/join/place.ts"),
    fields: { validFor: readBy("server/join/place.ts") },
  }),
});
