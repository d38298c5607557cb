// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { SharedUUIDSpecSchema } from "../../proto/gen/batuta/join_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../fates.ts";
import { OF_MACHINE } from "../rights.ts";

/** Several boards have this UUID, which is the ID: the server gives all but the first their own. */
export const SharedUUID = defineResource({
  type: "SharedUUIDs.batuta.altlinux.org",
  namespace: "default",
  schema: SharedUUIDSpecSchema,
  writer: "clients",
  rights: { ...OF_MACHINE, notForStrangers: true },
  access: writable(SharedUUIDSpecSchema, { reader: readBy("server/join/place.ts"), fields: {} }),
});
