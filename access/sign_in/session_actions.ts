// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The sign-in page's API calls for signed-in users: confirm a request, create a link, sign out.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { type Actions, type Answer, type Call, formatCookie } from "./browser.ts";
import {
  type ConfirmationPrompt,
  type Confirmations,
  getPrompt,
  type Outcome,
} from "./confirmations.ts";
import type { Links } from "./links.ts";
import { changePerson, endLoginsOf } from "./people.ts";
import { findSession, getFreshSession, getSession } from "./sessions.ts";
import { auditSignIn, type SignInContext } from "./site.ts";

/** Creates the actions that answer prompts, create links and sign out. */
export function sessionActions(
  site: SignInContext,
  links: Links,
  confirmations: Confirmations,
): Actions {
  const signedOut = { cookie: formatCookie(site.url, "session", "", 0) };
  const answer = async (
    { request, text }: Call,
    action: string,
    settle: (question: ConfirmationPrompt, identity: string) => Outcome | Promise<Outcome>,
  ): Promise<Answer> => {
    const { account } = getSession(site, request);
    if (text("identity") !== account.identity) {
      const message = `Another tab has signed in as "${account.identity}": reload the page`;
      throw new CodedError("failedPrecondition", message);
    }
    const question = getPrompt(confirmations, text("confirm"), account.identity);
    confirmations.open.take(text("confirm"));
    const json = await settle(question, account.identity);
    const facts = question.facts.map((row) => row.join(": ")).join("; ");
    auditSignIn(site, request, account, { action, facts, asked_from: question.remoteAddress });
    return { json };
  };
  return {
    "confirm": (call) => answer(call, "confirm", (question, who) => question.confirm(who)),
    "decline": (call) => answer(call, "decline", (question) => question.decline?.() ?? {}),
    "create-link": async ({ request, text }) => {
      const { account } = getFreshSession(site, request);
      return { json: { url: await links.createFor(text("email"), request, account) } };
    },
    "sign-out": async ({ request }) => {
      const session = findSession(site, request);
      if (session === undefined) return signedOut;
      await changePerson(site.state, session.account, (record) => {
        record.sessions = record.sessions.filter(({ hash }) => hash !== session.hash);
      });
      auditSignIn(site, request, session.account, { action: "sign out" });
      return signedOut;
    },
    "sign-out-everywhere": async ({ request }) => {
      const { account } = getSession(site, request);
      await changePerson(site.state, account, (record) => record.sessions = []);
      await endLoginsOf(site.state, account);
      auditSignIn(site, request, account, { action: "sign out everywhere" });
      return signedOut;
    },
  };
}
