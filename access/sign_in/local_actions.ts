// SPDX-License-Identifier: AGPL-3.0-or-later

/** The sign-in page's API calls for passwords and passkeys. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { Actions, Answer, Call } from "./browser.ts";
import type { Links } from "./links.ts";
import { Passkeys } from "./passkeys.ts";
import { createPasswords } from "./passwords.ts";
import { type Change, changePerson, endLoginsOf, isLocal } from "./people.ts";
import {
  type AuthenticationResult,
  createSession,
  getFreshSession,
  type Session,
} from "./sessions.ts";
import { auditSignIn, type SignInContext } from "./site.ts";

const MAX_PASSKEYS = 20;

/**
 * Refuses SSO-only users: a password would keep working after the identity provider disables them.
 */
function getLocalSession(site: SignInContext, { request }: Call): Session {
  const session = getFreshSession(site, request);
  if (isLocal(session.record)) return session;
  const message =
    "You sign in through the identity provider: a password or a passkey needs a link from an Admin; ask for a sign-in link to add one";
  throw new CodedError("permissionDenied", message);
}

async function changeOwn(
  site: SignInContext,
  call: Call,
  action: string,
  change: Change,
): Promise<Answer> {
  const { account } = getLocalSession(site, call);
  await changePerson(site.state, account, (record) => {
    // The session may have been ended while this change waited.
    getLocalSession(site, call);
    change(record);
    if (!isLocal(record)) {
      const message = "Cannot remove your last way to sign in: add a passkey or a password first";
      throw new CodedError("failedPrecondition", message);
    }
    if (record.passkeys.length > MAX_PASSKEYS) {
      const message = `Cannot keep more than ${MAX_PASSKEYS} passkeys: remove one first`;
      throw new CodedError("failedPrecondition", message);
    }
  });
  auditSignIn(site, call.request, account, { action });
  return {};
}

/** The actions of local accounts. */
export function localActions(site: SignInContext, links: Links): Actions {
  const passwords = createPasswords(site);
  const passkeys = new Passkeys(site);
  const enter = async (
    { request }: Call,
    proof: Promise<AuthenticationResult>,
  ): Promise<Answer> => (
    { cookie: await createSession(site, request, await proof) }
  );
  const linked = ({ text }: Call) => links.identityFor(text("link"), text("email"));
  return {
    "password": (call) => {
      const { text, request } = call;
      return enter(call, passwords.prove(text("email"), text("password"), request.remoteAddress));
    },
    "passkey-challenge": (call) => ({ json: passkeys.requestOptions(call) }),
    "passkey": (call) => enter(call, passkeys.prove(call)),
    "passkey-options": async (call) => {
      if (call.text("link") !== "") {
        return { json: passkeys.creationOptions(call, await linked(call), []) };
      }
      const { record } = getLocalSession(site, call);
      return { json: passkeys.creationOptions(call, record.identity, record.passkeys) };
    },
    "use-link": async (call) => {
      const identity = await linked(call);
      const wayIn = call.fields.passkey === undefined
        ? { passwordHash: await passwords.hash(call.text("password"), identity) }
        : { passkeys: [await passkeys.accept(call, identity)] };
      const give: Change = (record) => Object.assign(record, wayIn);
      return { cookie: await links.use(call.text("link"), identity, call.request, give) };
    },
    "add-passkey": async (call) => {
      const passkey = await passkeys.accept(call, getLocalSession(site, call).account.identity);
      return await changeOwn(site, call, "add passkey", (record) => record.passkeys.push(passkey));
    },
    "remove-passkey": (call) =>
      changeOwn(site, call, "remove passkey", (record) => {
        record.passkeys = record.passkeys.filter(({ id }) => id !== call.text("id"));
      }),
    "set-password": async (call) => {
      const { account, hash } = getLocalSession(site, call);
      const passwordHash = await passwords.hash(call.text("password"), account.identity);
      await changeOwn(site, call, "set password", (record) => {
        record.passwordHash = passwordHash;
        record.sessions = record.sessions.filter((session) => session.hash === hash);
      });
      await endLoginsOf(site.state, account);
      return {};
    },
  };
}
