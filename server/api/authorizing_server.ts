// SPDX-License-Identifier: AGPL-3.0-or-later

/** Puts authentication and authorization in front of the handlers of a port. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { HttpHandler, HttpReply, HttpRequest } from "../../lib/rpc/http1/routes.ts";
import { createRpcServer, type RpcServer, type RpcServerOptions } from "../../lib/rpc/server.ts";
import { answerPreflight, corsHeaders } from "./browsers.ts";
import type { Authorizer } from "./authorizer.ts";
import { textReply } from "./http.ts";

/** Admits the requests of a port. */
export interface Admitter extends Pick<Authorizer, "admit" | "origins"> {
  /** The redirect that answers a request in place of its route. */
  redirectOf?(request: HttpRequest): HttpReply | undefined;
}

/**
 * Creates an RPC server that authenticates and authorizes each caller before any gRPC or HTTP
 * handler runs.
 */
export function createAuthorizingServer(
  authorizer: Admitter,
  options: Omit<RpcServerOptions, "interceptors">,
): RpcServer {
  const routes = Object.entries(options.http ?? {});
  // A CORS preflight has no credentials, and reveals only whether the origin is allowed.
  const preflight: HttpHandler = (request) => answerPreflight(authorizer.origins, request);
  const services = [...options.services, ...options.divert?.services ?? []];
  return createRpcServer({
    ...options,
    interceptors: [(call, { type }) => authorizer.admit(call, type !== "unary")],
    web: (request) => corsHeaders(authorizer.origins, request),
    http: Object.fromEntries([
      ...routes.map(([path, handler]) => [path, withAuthorization(authorizer, handler)]),
      ...services.map(({ name }) => [`OPTIONS /${name}/*`, preflight]),
    ]),
  });
}

function withAuthorization(
  authorizer: Admitter,
  handler: HttpHandler,
): HttpHandler {
  const authorized: HttpHandler = async (request) => {
    const moved = authorizer.redirectOf?.(request);
    if (moved !== undefined) return moved;
    try {
      await authorizer.admit(request);
      return await handler(request);
    } catch (error) {
      if (!(error instanceof CodedError)) throw error;
      if (error.code === "unauthenticated") return textReply(401, [error.message]);
      if (error.code === "permissionDenied") return textReply(403, [error.message]);
      throw error;
    }
  };
  return Object.assign(authorized, { maxBodyBytes: handler.maxBodyBytes });
}
