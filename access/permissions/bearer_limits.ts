// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps a bearer token from creating a credential that is wider or lives longer than the token.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { nameOf } from "../../resources/auth/names.ts";
import { satisfies } from "../../resources/auth/roles.ts";
import type { Principal } from "./principal.ts";

/** The methods that create or enable a credential with a lifetime of its own. */
const CREDENTIAL_METHODS = new RegExp(
  [
    String.raw`\.ManagementService/(?:(?:Create|Renew)ServiceAccount|(?:Create|Update)User)$`,
    String.raw`^/batuta\.(?:TokenService/Create|SignInService/CreateLink)$`,
    String.raw`^/batuta\.DiskEncryptionService/`,
  ].join("|"),
);

/** Whether bearer tokens may not call the method, whatever their role. */
export function isCredentialMethod(path: string): boolean {
  return CREDENTIAL_METHODS.test(path);
}

/** Throws `permissionDenied` if the caller uses a bearer token. */
export function refuseBearer({ bearer }: Principal, action: string): void {
  if (bearer === undefined) return;
  throw new CodedError(
    "permissionDenied",
    `Cannot ${action} with a bearer token, because the access that this gives would outlast the ` +
      "token: log in, or use a service account key",
  );
}

/** Throws `permissionDenied` if a controller that acts as the account could exceed the token. */
export function refuseLimitedBearer({ bearer, identity, keyRole = "Admin" }: Principal): void {
  if (!bearer || bearer.clusters.length === 0 && satisfies(keyRole, bearer.accountRole)) return;
  throw new CodedError(
    "permissionDenied",
    "Cannot do this with a token that is limited to a role or to clusters, because the server " +
      `would continue the work with all permissions of "${nameOf(identity)}": use a token ` +
      "without limits, and limit the account in the access policy",
  );
}
