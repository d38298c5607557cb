// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Browser sessions. Every sign-in method creates its session with {@linkcode createSession}.
 *
 * The state stores only hashes of session cookies, and is checked on every request.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { earliestMs } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { SignInSpec_SessionSchema } from "../../proto/gen/batuta/sign_in_pb.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { Account } from "../accounts/users.ts";
import { findCookie, formatCookie } from "./browser.ts";
import { sourceOf } from "./limits.ts";
import { type Change, changePerson, findPersonById, type Person } from "./people.ts";
import { auditSignIn, type SignInContext } from "./site.ts";
import { hashOf, newToken } from "./tickets.ts";

/** Lifetime of a browser session. @limit Access */
const LIFETIME_MS = 8 * 3_600_000;
/** Changing credentials in the browser needs a sign-in this recent. @limit Access */
const FRESH_MS = 10 * 60_000;
/** The time for the steps of an action, between its check and its last write. */
const ACTION_MS = 60_000;
/** The most sessions and source addresses per user; the oldest is dropped. */
const MOST_KEPT = 20;

/** The session of a signed-in user. */
export interface Session extends Person {
  readonly hash: string;
  readonly createdMs: number;
}

/** The dependencies of a session lookup. */
export type SessionSite = Pick<SignInContext, "clock" | "url"> & { readonly state: StateView };

/** The result of a successful authentication. */
export interface AuthenticationResult {
  readonly account: Account;
  /** The sign-in method, for the audit log. */
  readonly method: string;
  /** Written atomically with the session. Throws if the credential changed during verification. */
  readonly change: Change;
}

/** Opens a session and returns its cookie. */
export async function createSession(
  site: SignInContext,
  caller: Caller,
  { account, method, change }: AuthenticationResult,
): Promise<string> {
  const token = `${account.userId}.${newToken()}`;
  const nowMs = site.clock.nowMs();
  const session = create(SignInSpec_SessionSchema, { hash: hashOf(token), createdMs: nowMs });
  const source = sourceOf(caller.remoteAddress);
  await changePerson(site.state, account, (record) => {
    change(record);
    const living = record.sessions.filter(({ createdMs }) =>
      earliestMs(site.clock) - createdMs < LIFETIME_MS
    );
    record.sessions = [session, ...living].slice(0, MOST_KEPT);
    record.sources = [...new Set([source, ...record.sources])].slice(0, MOST_KEPT);
  });
  auditSignIn(site, caller, account, { action: "sign in", method });
  return formatCookie(site.url, "session", token, LIFETIME_MS);
}

/** The session of a request. */
export function findSession(site: SessionSite, caller: Caller): Session | undefined {
  const token = findCookie(site.url, "session", caller) ?? "";
  return findSessionByHash(site, token.split(".", 1)[0] ?? "", hashOf(token));
}

/** Looks up a session by the hash of its cookie; `undefined` once it has expired or ended. */
export function findSessionByHash(
  { state, clock }: SessionSite,
  userId: string,
  hash: string,
): Session | undefined {
  const person = findPersonById(state, userId);
  const createdMs = person?.record.sessions.find((each) => each.hash === hash)?.createdMs;
  if (createdMs === undefined || clock.nowMs() - createdMs >= LIFETIME_MS) return undefined;
  return person && { ...person, hash, createdMs };
}

/** The session of a request. Throws `unauthenticated`. */
export function getSession(site: SignInContext, caller: Caller): Session {
  const session = findSession(site, caller);
  if (session !== undefined) return session;
  throw new CodedError("unauthenticated", "You are not signed in: reload the page and sign in");
}

/** Whether a session is recent enough to start an action that calls `getFreshSession`. */
export function isFresh({ clock }: SessionSite, { createdMs }: Session): boolean {
  return clock.nowMs() - createdMs < FRESH_MS - ACTION_MS;
}

/**
 * Like `getSession`, but requires a recent sign-in: an unattended browser must not create lasting
 * credentials.
 */
export function getFreshSession(site: SignInContext, caller: Caller): Session {
  const session = getSession(site, caller);
  if (site.clock.nowMs() - session.createdMs < FRESH_MS) return session;
  const message =
    `This action requires a sign-in within the last 10 minutes: sign in at ${site.url}/auth/?again`;
  throw new CodedError("permissionDenied", message);
}
