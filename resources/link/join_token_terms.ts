// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the restrictions of a join token: expiration, maximum number of uses and allowed machines.
 *
 * @module
 */

import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js";
import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Metadata } from "../../lib/cosi/resource.ts";
import {
  type JoinTokenSpec,
  type JoinTokenStatusSpec,
  JoinTokenStatusSpec_State as TokenState,
} from "../../proto/gen/omni/specs_pb.ts";
import { ANNOTATION_FOR_MACHINES, ANNOTATION_MAX_USES, ANNOTATION_USES } from "../labels.ts";

/** The limits of a join token. A field is `undefined` if that limit is not set. */
export interface TokenLimits {
  readonly maxUses: number | undefined;
  /** The UUIDs of the allowed machines, in lower case. */
  readonly machines: readonly string[] | undefined;
}

/** Reads the limits of a token, or of its status. */
export function limitsOf({ annotations }: Pick<Metadata, "annotations">): TokenLimits {
  const uses = annotations[ANNOTATION_MAX_USES];
  return {
    maxUses: uses === undefined ? undefined : Number(uses),
    machines: annotations[ANNOTATION_FOR_MACHINES]?.toLowerCase().split(/[\s,;]+/).filter(Boolean),
  };
}

/** When a token expires, in Unix ms; `Infinity` if it never expires. */
export function expiryMs({ expirationTime }: Pick<JoinTokenSpec, "expirationTime">): number {
  return expirationTime === undefined ? Infinity : timestampMs(expirationTime);
}

/** Why a token is invalid, worded to follow "the join token"; `undefined` if it is valid. */
export function whyTokenIsInvalid(spec: JoinTokenSpec, nowMs: number): string | undefined {
  if (spec.revoked) return "is revoked";
  return expiryMs(spec) <= nowMs ? "has expired" : undefined;
}

/** Identifies a token without revealing the secret. */
export function tokenFingerprint(token: string): string {
  return bytesToHex(sha256(utf8ToBytes(token))).slice(0, 16);
}

/** "active", "used up", "revoked" or "expired". */
export function tokenStateOf(
  { metadata, spec }: { metadata: Metadata; spec: JoinTokenStatusSpec },
): string {
  const isUsedUp =
    Number(metadata.annotations[ANNOTATION_USES] ?? 0) >= (limitsOf(metadata).maxUses ?? Infinity);
  return spec.state === TokenState.ACTIVE && isUsedUp
    ? "used up"
    : TokenState[spec.state].toLowerCase();
}
