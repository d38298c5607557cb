// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The protocol-independent flow of single sign-on.
 *
 * Each protocol implements {@linkcode IdentityProvider}, as `oidc.ts` does. The provider's response
 * may arrive in a cross-site POST, which carries no cookies. The response is therefore stored, and
 * after a redirect a cookie proves that the same browser started the sign-in.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { HttpReply, HttpRequest, HttpRoutes } from "../../lib/rpc/http1/routes.ts";
import { setLabels } from "../accounts/users.ts";
import { type Actions, findCookie, formatCookie, redirect } from "./browser.ts";
import { sourceOf } from "./limits.ts";
import { parseEmail } from "./email.ts";
import { refuseGroupOverage } from "./group_overage.ts";
import type { Links } from "./links.ts";
import { type Change, findPerson, isLocal } from "./people.ts";
import { createAtSignIn, grantRole, type NewUsers, roleByRules } from "./role_rules.ts";
import { createSession } from "./sessions.ts";
import type { SignInContext } from "./site.ts";
import { newToken, Tickets } from "./tickets.ts";

/** The identity that a provider asserts. */
export interface Assertion {
  readonly issuer: string;
  /** The provider's stable ID of the user, which is never reassigned. */
  readonly subject: string;
  readonly email: string;
  /** Whether the provider vouches for the address. Only then can an account be created. */
  readonly isVerified: boolean;
  /** Labels for the selectors of the access policy. */
  readonly labels: Readonly<Record<string, string>>;
  /** The prefixes of labels that are unknown, because the provider left out too long a list. */
  readonly unknownLabels?: readonly string[];
}

/** One sign-in attempt at a provider. */
export interface SignInAttempt {
  readonly url: string;
  /** Verifies the provider's response. Throws a `CodedError` whose message is shown to the user. */
  finish(answer: URLSearchParams): Promise<Assertion>;
}

/** A single sign-on protocol, configured for one provider. */
export interface IdentityProvider {
  /** The name shown on the sign-in button. */
  readonly name: string;
  /** The callback route, such as `/oidc/consume` or `POST /saml/acs`. */
  readonly route: string;
  /** The callback parameter that carries `state`, such as `state` or `RelayState`. */
  readonly stateParameter: string;
  /** Further routes of the protocol, such as SAML metadata. */
  readonly routes?: HttpRoutes;
  begin(state: string): Promise<SignInAttempt>;
}

/** The settings that decide which account and role an asserted user gets. */
export interface SsoOptions {
  readonly links: Links;
  readonly createUsers: NewUsers;
  readonly localAccounts: boolean;
}

interface PendingSignIn {
  readonly visit: SignInAttempt;
  /** The cookie of the browser that started the sign-in. */
  readonly browser: string;
  readonly confirm: string;
  readonly link: string;
}

const SIGN_IN_TIMEOUT_MS = 10 * 60_000;
/** Enough for a SAML response with several hundred groups. */
const MAX_RESPONSE_BYTES = 128 * 1024;

function parametersOf({ method, path, body }: HttpRequest): URLSearchParams {
  const query = path.slice(path.indexOf("?") + 1);
  return new URLSearchParams(method === "POST" ? new TextDecoder().decode(body) : query);
}

function lost(): CodedError {
  const message = "This sign-in was started in another browser, or over 10 minutes ago: try again";
  return new CodedError("unauthenticated", message);
}

/**
 * The action of the SSO button and the two callback routes.
 *
 * @param fail Records an error and returns the ID under which the page finds its message.
 */
export function providerFlow(
  site: SignInContext,
  options: SsoOptions,
  provider: IdentityProvider,
  fail: (request: HttpRequest, error: unknown) => string,
): { readonly actions: Actions; readonly routes: HttpRoutes } {
  const away = new Tickets<PendingSignIn>(site.clock, SIGN_IN_TIMEOUT_MS);
  const back = new Tickets<PendingSignIn & { readonly answer: URLSearchParams }>(
    site.clock,
    60_000,
  );
  const comeBack = (request: HttpRequest): HttpReply => {
    const answer = parametersOf(request);
    const pending = away.take(answer.get(provider.stateParameter) ?? "");
    const id = pending && back.issue(sourceOf(request.remoteAddress), { ...pending, answer });
    return redirect(`/auth/back?id=${id ?? ""}`);
  };
  const finish = async (request: HttpRequest): Promise<HttpReply> => {
    const pending = back.take(parametersOf(request).get("id") ?? "");
    if (pending === undefined || pending.browser !== findCookie(site.url, "visit", request)) {
      return redirect(`/auth/?failure=${fail(request, lost())}`);
    }
    const { visit, answer, confirm, link } = pending;
    try {
      const cookie = await enter(site, options, request, await visit.finish(answer), link);
      return redirect(`/auth/${confirm && `?confirm=${confirm}`}`, cookie);
    } catch (error) {
      const failure = fail(request, error);
      return redirect(`/auth/?failure=${failure}&confirm=${confirm}${link && `#link=${link}`}`);
    }
  };
  const actions: Actions = {
    provider: async ({ request, text }) => {
      const state = newToken();
      const visit = await provider.begin(state);
      // Reuse the cookie, so that several tabs can sign in at the same time.
      const browser = asToken(findCookie(site.url, "visit", request) ?? "") || newToken();
      const wanted = { confirm: asToken(text("confirm")), link: asToken(text("link")) };
      away.issue(sourceOf(request.remoteAddress), { visit, browser, ...wanted }, state);
      const cookie = formatCookie(site.url, "visit", browser, SIGN_IN_TIMEOUT_MS);
      return { json: { redirect: visit.url }, cookie };
    },
  };
  const callback = Object.assign(comeBack, { maxBodyBytes: MAX_RESPONSE_BYTES });
  return {
    actions,
    routes: { ...provider.routes, [provider.route]: callback, "/auth/back": finish },
  };
}

/**
 * Returns the text if it has the format of a token, which is safe in a URL or cookie; otherwise "".
 */
function asToken(text: string): string {
  return /^[\w.-]{43,100}$/.test(text) ? text : "";
}

/** Signs in the user that the provider asserted, and returns the session cookie. */
async function enter(
  site: SignInContext,
  { links, createUsers, localAccounts }: SsoOptions,
  request: HttpRequest,
  { issuer, subject, email, isVerified, labels, unknownLabels = [] }: Assertion,
  link: string,
): Promise<string> {
  const identity = parseEmail(email);
  refuseGroupOverage(site.state, createUsers, identity, unknownLabels);
  // Providers reassign the addresses of former users, and let users change their address.
  const change: Change = ({ subjects }) => {
    if ((subjects[issuer] ??= subject) === subject) return;
    const message =
      `"${identity}" is linked to a different user of the identity provider: ask an Admin for a sign-in link`;
    throw new CodedError("permissionDenied", message);
  };
  let cookie: string;
  if (link !== "") cookie = await links.use(link, identity, request, change);
  else {
    const account = findPerson(site.state, identity)?.account ??
      await createAtSignIn(site, request, createUsers, { identity, isVerified, labels });
    cookie = await createSession(site, request, { account, method: issuer, change });
  }
  await setLabels(site.state, identity, labels);
  // A user with a password or passkey could avoid the provider, and so keep a lost group's role.
  const record = findPerson(site.state, identity)?.record;
  const canAvoidSso = localAccounts && record !== undefined && isLocal(record);
  const granted = canAvoidSso ? "None" : roleByRules(site.state, labels, "each");
  await grantRole(site, request, identity, granted);
  return cookie;
}
