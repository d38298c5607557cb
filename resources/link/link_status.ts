// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { LinkStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_SERVER } from "../permissions.ts";

/** The status of a machine's WireGuard peer. */
export const LinkStatus = defineResource({
  type: "LinkStatuses.omni.sidero.dev",
  namespace: "ephemeral",
  schema: LinkStatusSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
  ephemeral: true,
});
