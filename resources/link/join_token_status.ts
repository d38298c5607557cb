// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { JoinTokenStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_JOIN_TOKENS } from "../permissions.ts";

/** The state of a join token and the machines that depend on it; the ID is the secret itself. */
export const JoinTokenStatus = defineResource({
  type: "JoinTokenStatuses.omni.sidero.dev",
  namespace: "default",
  schema: JoinTokenStatusSpecSchema,
  writer: "server/join/token_statuses.ts",
  permissions: { ...OF_JOIN_TOKENS, hasSecretId: true },
  access: "readOnly",
  ephemeral: true,
});
