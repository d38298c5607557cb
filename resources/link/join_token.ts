// SPDX-License-Identifier: AGPL-3.0-or-later

/** Join tokens and their use. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  DefaultJoinTokenSpecSchema,
  JoinTokenSpecSchema,
  JoinTokenStatusSpecSchema,
  JoinTokenUsageSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { OF_JOIN_TOKENS } from "../permissions.ts";
import {
  IssuedJoinTokenSpecSchema,
  JoinTokenUseSpecSchema,
} from "../../proto/gen/batuta/join_pb.ts";

/** A join token; the ID is the secret itself. Limits on uses and machines are annotations. */
export const JoinToken = defineResource({
  type: "JoinTokens.omni.sidero.dev",
  namespace: "default",
  schema: JoinTokenSpecSchema,
  writer: "clients",
  permissions: { ...OF_JOIN_TOKENS, hasSecretId: true },
  access: writable(JoinTokenSpecSchema, {
    reader: readBy("server/join/tokens.ts"),
    fields: {
      expirationTime: readBy("server/join/tokens.ts"),
      revoked: readBy("server/join/tokens.ts"),
      name: readBy("server/join/token_statuses.ts"),
    },
  }),
});

/** The ID of the only DefaultJoinToken resource. */
export const DEFAULT_JOIN_TOKEN_ID = "default";

/** Selects the default join token. The server creates it, and clients can change it. */
export const DefaultJoinToken = defineResource({
  type: "DefaultJoinTokens.omni.sidero.dev",
  namespace: "default",
  schema: DefaultJoinTokenSpecSchema,
  writer: "clients",
  permissions: OF_JOIN_TOKENS,
  access: writable(DefaultJoinTokenSpecSchema, {
    reader: readBy("server/join/tokens.ts"),
    fields: { tokenId: readBy("server/join/tokens.ts") },
  }),
});

/**
 * Records that a join token (the ID) was issued, and remains after the token is deleted. Installed
 * machines keep sending a deleted token, which must not be treated as an unknown token.
 */
export const IssuedJoinToken = defineResource({
  type: "IssuedJoinTokens.batuta.altlinux.org",
  namespace: "default",
  schema: IssuedJoinTokenSpecSchema,
  writer: "server/join/token_statuses.ts",
  access: "hidden",
});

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

/** The token that a machine joined with, and is configured with; the ID is the machine's UUID. */
export const JoinTokenUsage = defineResource({
  type: "JoinTokenUsages.omni.sidero.dev",
  namespace: "default",
  schema: JoinTokenUsageSpecSchema,
  writer: "server/join/token_uses.ts",
  permissions: OF_JOIN_TOKENS,
  access: "readOnly",
});

/**
 * Records one use of a join token with limited uses; the ID is `FINGERPRINT/UUID`. It remains after
 * the machine is removed, so the use still counts.
 */
export const JoinTokenUse = defineResource({
  type: "JoinTokenUses.batuta.altlinux.org",
  namespace: "default",
  schema: JoinTokenUseSpecSchema,
  writer: "server/join/token_uses.ts",
  access: "hidden",
});
