// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Origin checks and CORS for browser calls. The server's own pages authenticate with the session
 * cookie, and pages from `api.browserOrigins` with a signature. Browsers send the cookie for any
 * site, so it is accepted only on requests that other sites cannot make.
 *
 * @module
 */

import type { Principal } from "../../access/permissions/principal.ts";
import { findSession, findSessionByHash, type SessionSite } from "../../access/sign_in/sessions.ts";
import { COVERED, ENTRIES, notAuthenticated } from "../../access/signature/signed_call.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { isGrpcWeb } from "../../lib/rpc/grpc/web.ts";
import { findField } from "../../lib/rpc/http1/head.ts";
import type { HttpReply } from "../../lib/rpc/http1/routes.ts";

/** The origins whose pages may call the API. */
export interface Origins {
  readonly own: string;
  readonly others: readonly string[];
}

const ALLOWED_HEADERS = [
  ...["content-type", "x-grpc-web", "x-user-agent", "grpc-timeout", "node"],
  ...[ENTRIES.signature, ENTRIES.payload, ...COVERED],
].join(", ").toLowerCase();

/** Reads one header without decoding all of them, because this runs on every call. */
export function headerOf({ metadata }: Caller, name: string): string | undefined {
  return findField(metadata.toFields(), name);
}

/** Whether the caller says that it is a browser. Any client can, so this must grant nothing. */
export function isBrowser(caller: Caller): boolean {
  return headerOf(caller, "user-agent")?.startsWith("Mozilla/") ?? false;
}

/** The error for a request from a page of another origin. */
export function crossOriginError({ own }: Origins): CodedError {
  return new CodedError(
    "permissionDenied",
    `Cannot serve a web page of another origin (the browser sent a cross-origin API request): open ${own}/ui/ (api.advertisedUrl), or name the ` +
      "page's origin in api.browserOrigins",
  );
}

/** Refuses a call from a page of an unknown origin. */
export function checkOrigin(origins: Origins, call: Caller): void {
  const origin = headerOf(call, "origin") ?? origins.own;
  if (origin !== origins.own && !origins.others.includes(origin)) throw crossOriginError(origins);
}

/** Whether a call must be authenticated by its cookie. */
export function isOfOwnPage({ own }: Origins, call: Caller): boolean {
  return isGrpcWeb(headerOf(call, "content-type")) && (headerOf(call, "origin") ?? own) === own &&
    !call.metadata.has(ENTRIES.signature);
}

/** Returns the principal of a call's session cookie. Throws `unauthenticated`. */
export function authenticateCookie(site: SessionSite, call: Caller): Principal {
  const session = findSession(site, call);
  if (session === undefined) throw notAuthenticated(`sign in at ${site.url}/auth/`);
  return { ...session.account, session: session.hash };
}

/** Reloads the principal of a session. Throws `unauthenticated`. */
export function stillSignedIn(site: SessionSite, userId: string, session: string): Principal {
  const found = findSessionByHash(site, userId, session);
  if (found === undefined) throw notAuthenticated("the session has ended; sign in again");
  return { ...found.account, session };
}

/** The CORS headers for an allowed origin. They never allow credentials (cookies). */
export function corsHeaders({ others }: Origins, request: Metadata): Record<string, string> {
  const origin = request.text("origin") ?? "";
  if (!others.includes(origin)) return {};
  return {
    "access-control-allow-origin": origin,
    "access-control-expose-headers": "grpc-status, grpc-message",
    vary: "origin",
  };
}

/** Answers a CORS preflight request. */
export function answerPreflight(
  origins: Origins,
  { metadata }: Pick<Caller, "metadata">,
): HttpReply {
  if (!origins.others.includes(metadata.text("origin") ?? "")) {
    return {
      status: 403,
      contentType: "text/plain",
      body: `${crossOriginError(origins).message}\n`,
    };
  }
  const headers = {
    ...corsHeaders(origins, metadata),
    "access-control-allow-methods": "GET, POST, PUT, PATCH, DELETE",
    "access-control-allow-headers": ALLOWED_HEADERS,
    "access-control-max-age": "600",
  };
  return { status: 200, contentType: "text/plain", body: "", headers };
}
