// SPDX-License-Identifier: AGPL-3.0-or-later

/** Chooses which credential of a caller counts: a signature, a bearer token or a cookie. @module */

import {
  authenticate,
  authenticateBearer,
  type Principal,
} from "../../access/permissions/principal.ts";
import type { SessionSite } from "../../access/sign_in/sessions.ts";
import { findBearerToken, tokenIdOf } from "../../access/signature/bearer.ts";
import { claimOfCall, claimOfRequest, ENTRIES } from "../../access/signature/signed_call.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { HttpRequest } from "../../lib/rpc/http1/routes.ts";
import { authenticateCookie, isOfOwnPage, type Origins } from "./browsers.ts";

/** A credential that is not verified yet. */
export interface Credential {
  /** What the audit log records if the verification fails. Failures without it are not recorded. */
  readonly claimed?: { readonly identity?: string; readonly fingerprint: string };
  /** Throws `unauthenticated`. */
  verify(): Principal | Promise<Principal>;
}

/** Reads the credential of a caller. Throws `unauthenticated` if it has none. */
export function credentialOf(
  site: SessionSite,
  origins: Origins,
  caller: Caller | HttpRequest,
): Credential {
  const { state, clock } = site;
  const token = caller.metadata.has(ENTRIES.signature)
    ? undefined
    : findBearerToken(caller.metadata);
  if (token !== undefined) {
    const fingerprint = tokenIdOf(token);
    return {
      claimed: { fingerprint },
      verify: () => authenticateBearer(state, fingerprint, clock.nowMs()),
    };
  }
  const isPage = "method" in caller;
  if (!isPage && isOfOwnPage(origins, caller)) {
    return { verify: () => authenticateCookie(site, caller) };
  }
  const nowMs = clock.nowMs();
  const claim = isPage ? claimOfRequest(caller, nowMs) : claimOfCall(caller, nowMs);
  return {
    claimed: { identity: claim.name.slice(0, 256), fingerprint: claim.keyId.slice(0, 64) },
    verify: () => authenticate(state, claim, nowMs),
  };
}
