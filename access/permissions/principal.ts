// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines the principal (the authenticated caller), and authenticates signed calls and bearer tokens
 * against stored keys.
 *
 * @module
 */

import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { PublicKeySpec_Type } from "../../proto/gen/omni/specs_pb.ts";
import { type AccountKind, identityOf } from "../../resources/auth/names.ts";
import { LABEL_USER_ID, PublicKey } from "../../resources/auth/accounts.ts";
import { findRole, lowerRole, type Role } from "../../resources/auth/roles.ts";
import { hasLostRule, TokenExchangeRule } from "../../resources/auth/token_exchange_rule.ts";
import { expiryOf, type StoredKey } from "../accounts/keys.ts";
import { type Account, findAccount } from "../accounts/users.ts";
import { type Claim, notAuthenticated } from "../signature/signed_call.ts";
import { createVerifier, type Verifier } from "../signature/verifier.ts";

/** The authenticated caller: a snapshot of its account at the time of the call. */
export interface Principal extends Omit<Account, "kind"> {
  readonly kind: AccountKind | "anonymous";
  /** The hash of the session cookie, for a browser call. */
  readonly session?: string;
  /** The ID of the key that signed the call, or of its bearer token. */
  readonly keyId?: string;
  readonly keyExpiresMs?: number;
  /** The highest role that the key may use on any cluster; `role` is already capped by it. */
  readonly keyRole?: Role;
  /** Set for a bearer token. If it names clusters, `role` is None. */
  readonly bearer?: { readonly clusters: readonly string[]; readonly accountRole: Role };
}

/** The principal of every caller when authentication is disabled. */
export const ANONYMOUS: Principal = {
  kind: "anonymous",
  identity: "anonymous",
  userId: "",
  role: "Admin",
  labels: {},
};

/** The principal of a key. Throws `unauthenticated` with the reason. */
function holderOf(state: StateView, keyId: string, nowMs: number): Principal {
  const key = peekResource(state, PublicKey, keyId);
  if (key?.metadata.phase !== "running") throw notAuthenticated("the key was revoked");
  const { bearer } = key.spec;
  if (hasLostRule(key, (name) => peekResource(state, TokenExchangeRule, name))) {
    throw notAuthenticated("the TokenExchangeRule that issued the token was deleted");
  }
  if (!key.spec.confirmed) throw notAuthenticated("the key was not confirmed on the sign-in page");
  const keyExpiresMs = expiryOf(key);
  if (keyExpiresMs <= nowMs) {
    const time = new Date(keyExpiresMs).toISOString();
    throw notAuthenticated(`the ${bearer ? "token" : "key"} expired at ${time}`);
  }
  const account = sameAccount(
    state,
    key.spec.identity?.email ?? "",
    key.metadata.labels[LABEL_USER_ID],
  );
  const keyRole = key.spec.role === "" ? "Admin" : findRole(key.spec.role) ?? "None";
  const role = lowerRole(account.role, keyRole);
  const holder = { ...account, role, keyId, keyExpiresMs, keyRole };
  if (bearer === undefined) return holder;
  const { clusters } = bearer;
  return {
    ...holder,
    role: clusters.length > 0 ? "None" : role,
    bearer: { clusters, accountRole: account.role },
  };
}

/** The principal of the bearer token with this ID. Throws `unauthenticated`. */
export function authenticateBearer(state: StateView, id: string, nowMs: number): Principal {
  if (peekResource(state, PublicKey, id)?.spec.bearer) return holderOf(state, id, nowMs);
  throw notAuthenticated("the bearer token is unknown; it may be incomplete, expired or revoked");
}

function sameAccount(state: StateView, identity: string, userId: string | undefined): Account {
  const account = findAccount(state, identity);
  if (account !== undefined && account.userId === userId) return account;
  throw notAuthenticated("the account was removed");
}

/** Reloads a principal. Throws `unauthenticated` when its key or account is no longer valid. */
export function reloadPrincipal(state: StateView, principal: Principal, nowMs: number): Principal {
  const { kind, keyId, identity, userId } = principal;
  if (kind === "anonymous") return principal;
  if (keyId === undefined) return sameAccount(state, identity, userId);
  const holder = holderOf(state, keyId, nowMs);
  if (holder.userId !== userId) throw notAuthenticated("the key was revoked");
  return holder;
}

/** Cached by the key's metadata object, which is new for each version. */
const verifiers = new WeakMap<object, Verifier>();

function verifierOf({ metadata, spec }: StoredKey): Verifier {
  let verifier = verifiers.get(metadata);
  if (verifier === undefined) {
    const kind = spec.type === PublicKeySpec_Type.PLAIN ? "plain" : "pgp";
    const text = new TextDecoder().decode(spec.publicKey);
    verifiers.set(metadata, verifier = createVerifier({ kind, text }));
  }
  return verifier;
}

/**
 * Verifies a signature. Throws `unauthenticated`; only the key's holder learns details about the
 * key.
 */
export function authenticate(
  state: StateView,
  { name, keyId, text, signature }: Claim,
  nowMs: number,
): Principal | Promise<Principal> {
  const key = peekResource(state, PublicKey, keyId);
  const verdict = key?.spec.identity?.email === identityOf(name) && !key.spec.bearer &&
    verifierOf(key)(text, signature);
  const conclude = (isRight: boolean): Principal => {
    if (isRight) return holderOf(state, keyId, nowMs);
    throw notAuthenticated(
      "invalid signature, or a key that this identity does not have; it may be expired or revoked",
    );
  };
  return typeof verdict === "boolean" ? conclude(verdict) : verdict.then(conclude);
}
