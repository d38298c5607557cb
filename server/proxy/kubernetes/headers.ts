// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Filters the headers of a proxied Kubernetes request, and adds the impersonation headers.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError } from "../../../lib/base/errors.ts";
import { findField, type RequestHead } from "../../../lib/rpc/http1/head.ts";
import { upgradeOf } from "../http/exchange.ts";
import type { Admission } from "./admission.ts";

/** Identity headers and hop-by-hop headers. */
const DROPPED = new Set([
  "authorization",
  "connection",
  "cookie",
  "expect",
  "forwarded",
  "http2-settings",
  "keep-alive",
  "te",
  "trailer",
  "upgrade",
  "x-real-ip",
]);
const DROPPED_FAMILIES = /^(?:x-remote-|x-forwarded-|x-sidero-|proxy-)/;

/**
 * The headers for the API server. They always impersonate a user; otherwise the request would have
 * the permissions of the proxy's own certificate.
 */
export function forwardedFields(
  head: Pick<RequestHead, "fields">,
  admission: Pick<Admission, "user" | "groups">,
  remoteAddress: string,
): string[] {
  const { user, groups } = admission;
  const fields = ["x-forwarded-for", remoteAddress];
  let isImpersonating = false;
  for (let at = 0; at < head.fields.length; at += 2) {
    const name = head.fields[at] ?? "";
    if (DROPPED.has(name) || DROPPED_FAMILIES.test(name)) continue;
    isImpersonating ||= name.startsWith("impersonate-");
    fields.push(name, head.fields[at + 1] ?? "");
  }
  const upgrade = upgradeOf(head);
  if (upgrade !== undefined) fields.push("connection", "Upgrade", "upgrade", upgrade);
  if (!isImpersonating) {
    fields.push("impersonate-user", asBytes(user));
    for (const group of [...groups, "system:authenticated"]) {
      fields.push("impersonate-group", asBytes(group));
    }
  } else if (!groups.includes("system:masters")) {
    throw new CodedError(
      "permissionDenied",
      `Cannot act as another user (--as): "${user}" is not in the group system:masters`,
    );
  } else if (!/^[^,]/.test(findField(fields, "impersonate-user") ?? "")) {
    throw new CodedError(
      "invalidArgument",
      "Cannot act as another user: specify the user with --as",
    );
  }
  return fields;
}

/** Kubernetes reads headers as UTF-8, but they are serialized with one byte per character. */
function asBytes(text: string): string {
  return /^[ -~]*$/.test(text) ? text : Buffer.from(text).toString("latin1");
}
