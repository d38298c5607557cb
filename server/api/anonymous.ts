// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Restricts the API when authentication is disabled. Web pages of other origins are refused,
 * because a browser on this host could reach the port. If other hosts can reach the port, calls
 * that give access to clusters or accounts are refused too.
 *
 * @module
 */

import { isServedUnauthenticated } from "../../access/permissions/methods.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import { classifyHost } from "../../lib/lang/config/address.ts";
import type { HttpRequest } from "../../lib/rpc/http1/routes.ts";
import { checkOrigin, crossOriginError, headerOf, isBrowser, type Origins } from "./browsers.ts";

/** The error for a call that requires authentication to be enabled. */
export function needsAccounts(): CodedError {
  return new CodedError(
    "permissionDenied",
    "Cannot do this while the API is reachable from other hosts without authentication: set " +
      "auth.enabled: true, or give api.bindAddress a loopback address",
  );
}

/**
 * Whether a host name is loopback without DNS. The owner of any other name can point it here (DNS
 * rebinding).
 */
function isThisHost(host: string): boolean {
  return classifyHost(host.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1")) === "loopback";
}

/** A DNS rebinding page sends no `Origin` with a GET, but its `Host` is the attacker's name. */
function isRebound(host: string, { own }: Origins): boolean {
  return !isThisHost(host || "localhost") && host !== URL.parse(own)?.host;
}

function admitCall(call: Caller, isExposed: boolean, origins: Origins): void {
  // Browsers send `Origin` with every request but a GET, by which the JSON API reads.
  const origin = headerOf(call, "origin");
  if (origin !== undefined) {
    if (isExposed) throw needsAccounts();
    // The server's own page can also be opened as `localhost` or through a forwarded port.
    const host = headerOf(call, "host") ?? "";
    if (URL.parse(origin)?.host !== host || !isThisHost(host)) checkOrigin(origins, call);
  } else if (isBrowser(call)) {
    if (isExposed) throw needsAccounts();
    if (isRebound(headerOf(call, "host") ?? "", origins)) throw crossOriginError(origins);
  }
  if (isExposed && !isServedUnauthenticated(call.path)) throw needsAccounts();
}

/** Admits a gRPC call or an HTTP request. */
export function admitAnonymous(
  caller: Caller | HttpRequest,
  isExposed: boolean,
  origins: Origins,
): void {
  if (!("method" in caller)) return admitCall(caller, isExposed, origins);
  const [path = ""] = caller.path.split("?");
  if (path === "/healthz" || path === "/readyz") return;
  if (isExposed && path !== "/metrics") throw needsAccounts();
  // The static files of the web interface contain no data, and any site may link to them.
  const isFromPage = !/^\/(?:$|ui(?:\/|$))/.test(path) &&
    (headerOf(caller, "origin") !== undefined ||
      headerOf(caller, "sec-fetch-site")?.endsWith("-site"));
  if (isFromPage || !isExposed && isBrowser(caller) && isRebound(caller.host, origins)) {
    throw crossOriginError(origins);
  }
}
