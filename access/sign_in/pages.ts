// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The HTTP routes of the sign-in page: its static files, its API calls and the SSO callback.
 *
 * @module
 */

import tokens from "../../ui/core/styles/tokens.css" with { type: "text" };
import css from "./page/page.css" with { type: "text" };
import html from "./page/page.html" with { type: "text" };
import script from "./page/page.js" with { type: "text" };
import { CodedError, type ErrorCode } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import type { HttpHandler, HttpRequest, HttpRoutes } from "../../lib/rpc/http1/routes.ts";
import { type Actions, browserReply, type Call, readCall, redirect } from "./browser.ts";
import { type Confirmations, sanitizeText } from "./confirmations.ts";
import { createLimit, sourceOf } from "./limits.ts";
import { localActions } from "./local_actions.ts";
import { allowsPasskeys } from "./passkeys.ts";
import { findPerson } from "./people.ts";
import { type IdentityProvider, providerFlow, type SsoOptions } from "./provider.ts";
import { sessionActions } from "./session_actions.ts";
import type { SignInContext } from "./site.ts";
import { Tickets } from "./tickets.ts";
import { viewOf } from "./view.ts";

export interface PageOptions extends SsoOptions {
  readonly confirmations: Confirmations;
  readonly provider: IdentityProvider | undefined;
  readonly loginCommand: string;
  /** Whether the server has a web interface to link to. */
  readonly hasUi?: boolean;
  readonly sourceUrl?: string;
  readonly log: Logger;
}

const STATUSES: Partial<Record<ErrorCode, number>> = {
  unauthenticated: 401,
  permissionDenied: 403,
  notFound: 404,
  resourceExhausted: 429,
  internal: 500,
  unavailable: 503,
};

/** Records a failure and returns the error to show to the user. */
function noteFailure(
  site: SignInContext,
  log: Logger,
  request: HttpRequest,
  error: unknown,
  email = "",
): CodedError {
  if (!(error instanceof CodedError)) {
    log.error("sign-in failed", { error });
    return new CodedError("internal", "Internal server error: see the server log");
  }
  const reason = sanitizeText(error.message);
  if (error.code === "unavailable") log.warn("sign-in failed", { reason });
  if (error.code === "unauthenticated" || error.code === "permissionDenied") {
    // Record the address only if it has an account: users type passwords into the wrong field.
    const identity = findPerson(site.state, email)?.account.identity;
    const refusal = { full_method_name: request.path.split("?", 1)[0], reason, identity };
    site.authorizer.audit(request, undefined, { type: "refusal", details: { refusal } });
  }
  return error;
}

/** Creates the routes. */
export function createPages(site: SignInContext, options: PageOptions): HttpRoutes {
  const { links, confirmations, localAccounts, provider, log } = options;
  const limit = createLimit(site.clock, "requests from this address", { burst: 200, everyMs: 200 });
  const failures = new Tickets<string>(site.clock, 60_000);
  const flow = provider && providerFlow(site, options, provider, (request, error) => {
    const source = sourceOf(request.remoteAddress);
    limit(source);
    return failures.issue(source, sanitizeText(noteFailure(site, log, request, error).message));
  });
  const passkey = localAccounts && allowsPasskeys(site.url);
  const ways = { password: localAccounts, passkey, provider: provider?.name };
  const actions: Actions = {
    view: async (call) => ({ json: await viewOf(site, { ...options, ways, failures }, call) }),
    ...sessionActions(site, links, confirmations),
    ...(localAccounts ? localActions(site, links) : {}),
    ...flow?.actions,
  };
  const handlerOf = (action: Actions[string]): HttpHandler => async (request) => {
    let call: Call | undefined;
    try {
      limit(sourceOf(request.remoteAddress));
      call = readCall(site.url, request);
      const { json = {}, cookie = [] } = await action(call);
      return browserReply(200, "application/json", JSON.stringify(json), { "set-cookie": cookie });
    } catch (error) {
      const { code, message } = noteFailure(site, log, request, error, call?.text("email"));
      const body = JSON.stringify({ problem: message, origin: site.url });
      return browserReply(STATUSES[code] ?? 400, "application/json", body);
    }
  };
  return {
    "/": () => redirect("/auth/"),
    "/auth": () => redirect("/auth/"),
    "/auth/": () => browserReply(200, "text/html", html),
    "/auth/page.css": () => browserReply(200, "text/css", tokens + css),
    "/auth/page.js": () => browserReply(200, "text/javascript", script),
    ...flow?.routes,
    ...Object.fromEntries(
      Object.entries(actions).map((
        [name, action],
      ) => [`POST /auth/api/${name}`, handlerOf(action)]),
    ),
  };
}
