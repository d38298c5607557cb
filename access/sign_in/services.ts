// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The gRPC services for signing in: Omni's `AuthService`, and `SignInService` for `batuta ctl`.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import { SignInService } from "../../proto/gen/batuta/sign_in_pb.ts";
import { AuthService } from "../../proto/gen/omni/auth_pb.ts";
import { LABEL_USER_ID, PublicKey } from "../../resources/auth/accounts.ts";
import { type CallContext, implementService, type Service } from "../../lib/rpc/grpc/service.ts";
import { removeKey, revokeKey } from "../accounts/keys.ts";
import { LOGOUT_ENTRY } from "../signature/signed_call.ts";
import type { Confirmations } from "./confirmations.ts";
import { KeyLogins } from "./key_logins.ts";
import type { Links } from "./links.ts";
import { getFreshSession } from "./sessions.ts";
import type { SignInContext } from "./site.ts";

/** Revokes a key. Callers may revoke their own keys; an Admin may revoke any key. */
async function revoke(
  { state, authorizer }: SignInContext,
  id: string,
  call: CallContext,
): Promise<void> {
  const caller = authorizer.principalOf(call);
  const owner = peekResource(state, PublicKey, id)?.metadata.labels[LABEL_USER_ID];
  // A token with limits must not revoke the other keys of its account.
  const isOwn = caller.bearer ? id === caller.keyId : owner === caller.userId;
  if (owner === undefined || (!isOwn && caller.role !== "Admin")) {
    throw new CodedError(
      "notFound",
      "Cannot revoke the key: you have no key with this ID among your login keys",
    );
  }
  const isLogout = id === caller.keyId && !caller.bearer && call.metadata.has(LOGOUT_ENTRY);
  await (isLogout ? removeKey : revokeKey)(state, id);
  authorizer.audit(call, caller, { type: "destroy", resourceType: PublicKey.type, resourceId: id });
}

/** Creates both services. */
export function createSignInServices(
  site: SignInContext,
  links: Links,
  confirmations: Confirmations,
  loginCommand: string,
): Service[] {
  const logins = new KeyLogins(site, confirmations);
  return [
    implementService(AuthService, {
      registerPublicKey: (request, call) => logins.register(request, call),
      awaitPublicKeyConfirmation: ({ publicKeyId }, call) =>
        logins.wait(publicKeyId, call).then(() => ({})),
      // Always refused: if a key could confirm its successor, a login would never expire.
      confirmPublicKey: () => {
        const message =
          "Cannot confirm a login key through the API: open its login_url in a browser";
        throw new CodedError("permissionDenied", message);
      },
      revokePublicKey: ({ publicKeyId }, call) => revoke(site, publicKeyId, call).then(() => ({})),
    }),
    implementService(SignInService, {
      awaitKey: async ({ publicKeyId }, call) => ({
        identity: await logins.wait(publicKeyId, call),
      }),
      createLink: async ({ identity }, call) => {
        const principal = site.authorizer.principalOf(call);
        if (principal.session !== undefined) getFreshSession(site, call);
        return { url: await links.createFor(identity, call, principal), loginCommand };
      },
    }),
  ];
}
