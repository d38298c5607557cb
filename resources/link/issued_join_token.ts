// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { IssuedJoinTokenSpecSchema } from "../../proto/gen/batuta/join_pb.ts";

/**
 * Outlives the join token with its ID. Installed machines go on presenting a deleted token, which must
 * not be taken for a wrong one.
 */
export const IssuedJoinToken = defineResource({
  type: "IssuedJoinTokens.batuta.altlinux.org",
  namespace: "default",
  schema: IssuedJoinTokenSpecSchema,
  writer: "server/join/token_statuses.ts",
  access: "hidden",
});
