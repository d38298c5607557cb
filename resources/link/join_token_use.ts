// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { JoinTokenUseSpecSchema } from "../../proto/gen/batuta/join_pb.ts";

/**
 * One use of a token that has only so many; the ID is `FINGERPRINT/UUID`. It outlives the machine:
 * removing that gives no use back.
 */
export const JoinTokenUse = defineResource({
  type: "JoinTokenUses.batuta.altlinux.org",
  namespace: "default",
  schema: JoinTokenUseSpecSchema,
  writer: "server/join/token_uses.ts",
  access: "hidden",
});
