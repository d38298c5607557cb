// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the data that the sign-in page displays. A visitor who is not signed in sees only the
 * available sign-in methods.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { Call } from "./browser.ts";
import { type ConfirmationPrompt, type Confirmations, getPrompt } from "./confirmations.ts";
import { sourceOf } from "./limits.ts";
import { type Link, LINK_ENDED, type Links } from "./links.ts";
import { MIN_PASSWORD_LENGTH } from "./passwords.ts";
import { hasAdmin, isLocal } from "./people.ts";
import { findSession, isFresh } from "./sessions.ts";
import type { SignInContext } from "./site.ts";
import type { Tickets } from "./tickets.ts";

/** The data that `page/page.js` receives. */
export interface View {
  readonly ways: {
    readonly password: boolean;
    readonly passkey: boolean;
    readonly provider: string | undefined;
  };
  readonly hasUi: boolean;
  readonly sourceUrl: string;
  readonly hasAdmin: boolean;
  readonly minPasswordLength: number;
  readonly problem: string | undefined;
  readonly link: Link | undefined;
  readonly person?: {
    readonly identity: string;
    readonly role: string;
    readonly isLocal: boolean;
    /** Whether the user may start a sensitive action without signing in again. */
    readonly isFresh: boolean;
    readonly passkeys: readonly { readonly id: string; readonly createdMs: number }[];
    readonly loginCommand: string;
  };
  readonly question?: Pick<ConfirmationPrompt, "title" | "facts" | "remoteAddress"> & {
    readonly askedAtMs: number;
    readonly isFromHere: boolean;
  };
}

/** The inputs for building a view. */
export interface ViewSources {
  readonly ways: View["ways"];
  readonly loginCommand: string;
  readonly hasUi?: boolean;
  readonly sourceUrl?: string;
  readonly links: Links;
  readonly confirmations: Confirmations;
  /**
   * Error messages by ID. The URL carries only the ID, so a crafted link cannot put text on the
   * page.
   */
  readonly failures: Tickets<string>;
}

/** Builds the view for a browser's URL parameters and session cookie. */
export async function viewOf(
  site: SignInContext,
  sources: ViewSources,
  { request, text }: Call,
): Promise<View> {
  const { ways, loginCommand, links, confirmations, failures } = sources;
  const link = text("link") === "" ? undefined : await links.find(text("link"));
  const forAll = {
    ways,
    hasUi: sources.hasUi ?? false,
    sourceUrl: sources.sourceUrl ?? "",
    hasAdmin: hasAdmin(site.state),
    minPasswordLength: MIN_PASSWORD_LENGTH,
    link,
    problem: text("link") !== "" && link === undefined
      ? LINK_ENDED
      : failures.take(text("failure")),
  };
  const session = findSession(site, request);
  if (session === undefined) return forAll;
  const { account: { identity, role }, record } = session;
  const passkeys = record.passkeys.map(({ id, createdMs }) => ({ id, createdMs }));
  const person = {
    identity,
    role,
    passkeys,
    loginCommand,
    isLocal: ways.password && isLocal(record),
    isFresh: isFresh(site, session),
  };
  if (text("confirm") === "") return { ...forAll, person };
  try {
    const { title, facts, remoteAddress, askedAtMs } = getPrompt(
      confirmations,
      text("confirm"),
      identity,
    );
    const isFromHere = sourceOf(remoteAddress) === sourceOf(request.remoteAddress);
    return { ...forAll, person, question: { title, facts, remoteAddress, askedAtMs, isFromHere } };
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    return { ...forAll, person, problem: error.message };
  }
}
