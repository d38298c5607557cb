// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Whom a port without accounts keeps out: web pages, which a browser runs on this very host, and, where
 * other hosts reach the port, everybody from what leads into clusters or to accounts.
 *
 * @module
 */

import { isServedToStrangers } from "../../access/rights/methods.ts";
import { CodedError } from "../../base/errors.ts";
import type { Caller } from "../../rpc/grpc/caller.ts";
import { reachOf } from "../../lang/config/address.ts";

/** The refusal of what is not served to strangers. */
export function needsAccounts(): CodedError {
  return new CodedError(
    "permissionDenied",
    "Cannot do this on a port that other hosts reach and that does not ask who calls: set " +
      "auth.enabled: true, or give api.bindAddress a loopback address",
  );
}

/** A header, without decoding all of them: this is on the way of every call. */
function findField({ metadata }: Caller, name: string): string | undefined {
  const fields = metadata.toFields();
  for (let at = 0; at < fields.length; at += 2) if (fields[at] === name) return fields[at + 1];
  return undefined;
}

function isOfForeignPage(request: Caller, isExposed: boolean): boolean {
  if (findField(request, "origin") !== undefined) return true;
  if (findField(request, "sec-fetch-site")?.endsWith("-site")) return true;
  // A page whose name its owner has pointed to this host sends neither, but it sends that name.
  if (isExposed || !findField(request, "user-agent")?.startsWith("Mozilla/")) return false;
  const host = findField(request, "host") ?? "localhost";
  return reachOf(host.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1")) !== "loopback";
}

function refusePage(): never {
  throw new CodedError(
    "permissionDenied",
    "Cannot serve a web page: this port does not ask who calls; set auth.enabled: true",
  );
}

/** Admits a gRPC call or an HTTP request. */
export function admitAnonymous(caller: Caller, isExposed: boolean): void {
  if (!("method" in caller)) {
    // A call is a POST, with which every browser names the origin.
    if (findField(caller, "origin") !== undefined) refusePage();
    if (isExposed && !isServedToStrangers(caller.path)) throw needsAccounts();
    return;
  }
  const [path] = caller.path.split("?");
  if (path === "/healthz" || path === "/readyz") return;
  if (isOfForeignPage(caller, isExposed)) refusePage();
  if (isExposed && path !== "/metrics") throw needsAccounts();
}
