// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * HTTP helpers for the sign-in page: security headers, cookies, and parsing of the page's API
 * calls.
 *
 * CSRF protection: a call must be a JSON POST with the server's own `Origin`. A form cannot send
 * that content type and another site's script cannot send that origin, so other sites can neither
 * use a user's cookie nor sign the user in.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { HttpReply, HttpRequest } from "../../lib/rpc/http1/routes.ts";

const HEADERS = {
  "content-security-policy": [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join("; "),
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "same-origin",
  "x-content-type-options": "nosniff",
  "cache-control": "no-store",
};

/** An API call from the sign-in page. */
export interface Call {
  readonly request: HttpRequest;
  readonly fields: Readonly<Record<string, unknown>>;
  /** Returns a string field; empty if the field is missing or has another type. */
  text(name: string): string;
}

/** The response to a call. */
export interface Answer {
  readonly json?: object;
  readonly cookie?: string;
}

/** The handlers of the page's API calls, by action name. */
export type Actions = Readonly<Record<string, (call: Call) => Answer | Promise<Answer>>>;

/** A response with the common security headers. */
export function browserReply(
  status: number,
  type: string,
  body: string,
  headers: HttpReply["headers"] = {},
): HttpReply {
  return {
    status,
    contentType: `${type}; charset=utf-8`,
    body,
    headers: { ...HEADERS, ...headers },
  };
}

/** Redirects the browser. */
export function redirect(location: string, cookie?: string): HttpReply {
  return browserReply(303, "text/plain", "", { location, "set-cookie": cookie ?? [] });
}

/** Parses a call. Throws `permissionDenied` unless it is JSON and its origin is `url`. */
export function readCall(url: string, request: HttpRequest): Call {
  const isJson = /^application\/json(?:;|$)/i.test(request.contentType);
  if (!isJson || request.metadata.text("origin") !== url) {
    const message =
      `Only the page at ${url}/auth/ may send this request (api.advertisedUrl): open the sign-in page at exactly that URL`;
    throw new CodedError("permissionDenied", message);
  }
  try {
    const fields: Record<string, unknown> = {
      ...JSON.parse(new TextDecoder().decode(request.body)),
    };
    return {
      request,
      fields,
      text: (name) => typeof fields[name] === "string" ? fields[name] : "",
    };
  } catch {
    // The parser's message would quote the text, which may hold a password.
    throw new CodedError(
      "invalidArgument",
      "Cannot read the request from the sign-in page: it is not valid JSON",
    );
  }
}

/**
 * The prefix stops other hosts of the domain from setting the cookie; the port separates servers on
 * one host.
 */
function cookieName(url: string, kind: string): string {
  const { protocol, port } = new URL(url);
  return `${protocol === "https:" ? "__Host-" : ""}batuta-${kind}${port && `-${port}`}`;
}

/** The value of `set-cookie`; a lifetime of 0 removes the cookie. */
export function formatCookie(url: string, kind: string, value: string, lifetimeMs: number): string {
  return `${cookieName(url, kind)}=${value}; Max-Age=${lifetimeMs / 1000}; Path=/; HttpOnly; ` +
    `SameSite=Lax${url.startsWith("https:") ? "; Secure" : ""}`;
}

/** Returns the value of a cookie. HTTP/2 may send each cookie in a separate header. */
export function findCookie(
  url: string,
  kind: string,
  { metadata }: Pick<Caller, "metadata">,
): string | undefined {
  const start = `${cookieName(url, kind)}=`;
  return metadata.getAll("cookie").join(";").split(/; */)
    .find((cookie) => cookie.startsWith(start))?.slice(start.length);
}
