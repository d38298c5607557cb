// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the bearer tokens of service accounts. A token is a PublicKey without a key, named by the
 * token's hash, so expiry, revocation, last use and restores treat it like any other key.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs, TimestampSchema } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../../lib/base/errors.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  createResource,
  listResources,
  peekResource,
  type StateView,
} from "../../lib/cosi/typed.ts";
import { type TokenInfo, TokenInfoSchema } from "../../proto/gen/batuta/token_pb.ts";
import { nameOf } from "../../resources/auth/names.ts";
import {
  LABEL_IDENTITY,
  LABEL_USER_ID,
  PublicKey,
  PublicKeyLastActive,
} from "../../resources/auth/accounts.ts";
import { findRole } from "../../resources/auth/roles.ts";
import { clustersOf, type TokenScope } from "../../resources/auth/token_scope.ts";
import { expiryOf, type StoredKey } from "../accounts/keys.ts";
import type { Account } from "../accounts/users.ts";
import { newBearerToken, tokenIdOf } from "../signature/bearer.ts";

/** Keeps a script that requests tokens in a loop from filling the state. */
const MAX_TOKENS_PER_ACCOUNT = 5_000;

/** A validated request for a token. */
export interface TokenOrder extends TokenScope {
  readonly account: Account;
  readonly lifetimeMs: number;
  readonly description: string;
  /** The TokenExchangeRule that issues the token, if any. */
  readonly rule: string;
}

/** Stores a new token. This is the only time at which the server knows it. */
export async function storeToken(
  state: StateCore,
  order: TokenOrder,
  nowMs: number,
): Promise<{ token: string; info: TokenInfo }> {
  const { account: { identity, userId }, description, rule } = order;
  const labels = { [LABEL_IDENTITY]: identity, [LABEL_USER_ID]: userId };
  const valid = listResources(state, PublicKey, labels).filter((key) => expiryOf(key) > nowMs);
  if (valid.length >= MAX_TOKENS_PER_ACCOUNT) {
    throw new CodedError(
      "resourceExhausted",
      `Cannot issue a token: "${nameOf(identity)}" has the maximum of ${MAX_TOKENS_PER_ACCOUNT} ` +
        'valid tokens; revoke some with "batuta ctl serviceaccount token revoke"',
    );
  }
  const token = newBearerToken();
  const id = tokenIdOf(token);
  await createResource(state, PublicKey, id, {
    labels,
    spec: {
      expiration: timestampFromMs(nowMs + order.lifetimeMs),
      identity: { email: identity },
      confirmed: true,
      role: findRole(order.role) ?? "",
      bearer: { clusters: clustersOf(order), description, rule },
    },
  });
  const stored = peekResource(state, PublicKey, id);
  if (stored !== undefined) return { token, info: describeToken(state, stored, nowMs) };
  throw new CodedError("aborted", "Cannot issue a token: its account was deleted");
}

/** Describes a stored token. */
export function describeToken(state: StateView, key: StoredKey, nowMs: number): TokenInfo {
  const { metadata: { id, created }, spec: { identity, role, expiration, bearer } } = key;
  return create(TokenInfoSchema, {
    id,
    account: nameOf(identity?.email ?? ""),
    role,
    clusters: bearer?.clusters ?? [],
    description: bearer?.description ?? "",
    rule: bearer?.rule ?? "",
    created: created && create(TimestampSchema, created),
    expiration,
    lastUsed: peekResource(state, PublicKeyLastActive, id)?.spec.lastUsed,
    expired: expiryOf(key) <= nowMs,
  });
}
