// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The plain HTTP routes of a gRPC port: request, response and handler types for HTTP/1.1 and
 * HTTP/2.
 *
 * @module
 */

import type { Caller } from "../grpc/caller.ts";
import { checkFields } from "./head.ts";

/** The request that a handler receives. */
export interface HttpRequest extends Caller {
  readonly method: string;
  /** Host and port as the client names them. */
  readonly host: string;
  /** Empty when there is none. */
  readonly contentType: string;
  readonly body: Uint8Array;
}

/** The response that a handler returns. */
export interface HttpReply {
  readonly status: number;
  readonly contentType: string;
  /** Further headers by lower-case name. */
  readonly headers?: Readonly<Record<string, string | readonly string[]>>;
  readonly body: string | Uint8Array;
}

/** Answers one request. */
export interface HttpHandler {
  (request: HttpRequest): HttpReply | Promise<HttpReply>;
  /** Replaces the server's limit for the body of a POST. */
  readonly maxBodyBytes?: number | undefined;
}

/**
 * Handlers by path: `/healthz` for GET and HEAD, `POST /oidc/token` for POST. `/ui/*` matches all
 * other paths with that first segment.
 */
export type HttpRoutes = Readonly<Record<string, HttpHandler>>;

/** A reply that is ready to be sent. */
export interface EncodedReply {
  readonly status: number;
  readonly fields: readonly string[];
  readonly body: Uint8Array;
}

/** The reason phrases of the HTTP statuses that the server sends. */
export const REASONS: Readonly<Record<number, string>> = {
  200: "OK",
  201: "Created",
  303: "See Other",
  304: "Not Modified",
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  409: "Conflict",
  413: "Content Too Large",
  415: "Unsupported Media Type",
  429: "Too Many Requests",
  431: "Request Header Fields Too Large",
  500: "Internal Server Error",
  503: "Service Unavailable",
  504: "Gateway Timeout",
};

const encoder = new TextEncoder();

/** The handler of a request, or the status that says why there is none. */
export function routeOf(routes: HttpRoutes, method: string, target: string): HttpHandler | number {
  const path = target.split("?", 1)[0] ?? "";
  if (!path.startsWith("/")) return 404;
  const key = method === "GET" || method === "HEAD" ? path : `${method} ${path}`;
  return routes[key] ?? routes[key.replace(/(\/[^/]*\/).*/, "$1*")] ??
    (path in routes || `POST ${path}` in routes ? 405 : 404);
}

/** Runs a handler. If it throws, the reply is 500 and does not reveal the cause. */
export async function answer(
  route: HttpHandler | number,
  request: HttpRequest,
): Promise<EncodedReply> {
  if (typeof route === "number") return plain(route);
  try {
    return encoded(await route(request));
  } catch {
    return plain(500);
  }
}

/** A plain-text reply whose body is only the reason phrase of its status. */
export function plain(status: number): EncodedReply {
  return encoded({ status, contentType: "text/plain", body: `${REASONS[status] ?? status}\n` });
}

function encoded({ status, contentType, headers = {}, body }: HttpReply): EncodedReply {
  const bytes = body instanceof Uint8Array ? body : encoder.encode(body);
  const fields = status === 304
    ? []
    : ["content-type", contentType, "content-length", String(bytes.length)];
  for (const [name, values] of Object.entries(headers)) {
    for (const value of [values].flat()) fields.push(name, value);
  }
  checkFields(fields);
  return { status, fields, body: bytes };
}
