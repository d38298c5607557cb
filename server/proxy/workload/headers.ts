// SPDX-License-Identifier: AGPL-3.0-or-later

/** Filters the headers and cookies between a browser and an exposed service. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { findField, type RequestHead } from "../../../lib/rpc/http1/head.ts";
import { upgradeOf } from "../http/exchange.ts";

const DROPPED =
  /^(?:connection|expect|forwarded|http2-settings|keep-alive|te|trailer|upgrade|x-real-ip)$|^(?:x-forwarded-|x-sidero-|proxy-)/;
const OWN_COOKIE = /^[\s=]*(?:__Host-)?batuta-/i;

/** Refuses cross-origin requests. All services share one site, so SameSite cookies do not help. */
export function refuseOtherOrigins({ method, fields }: RequestHead, origin: string): void {
  const site = findField(fields, "sec-fetch-site");
  const isOwn = site === undefined
    ? (findField(fields, "origin") ?? origin) === origin
    : site === "same-origin" || site === "none";
  const isLink = method === "GET" && findField(fields, "sec-fetch-dest") === "document";
  if (!isOwn && !isLink) {
    throw new CodedError(
      "permissionDenied",
      `Only pages of ${origin} may send this request: the workload proxy blocks cross-origin requests`,
    );
  }
}

/** The headers for the service. */
export function fieldsForService(
  head: RequestHead,
  origin: string,
  remoteAddress: string,
): string[] {
  const [scheme = "", host = ""] = origin.split("://");
  const fields = [
    "x-forwarded-for",
    remoteAddress,
    "x-forwarded-proto",
    scheme,
    "x-forwarded-host",
    host,
  ];
  for (let at = 0; at < head.fields.length; at += 2) {
    const [name = "", value = ""] = head.fields.slice(at, at + 2);
    if (name === "cookie") {
      const others = value.split(";").filter((cookie) => !OWN_COOKIE.test(cookie)).join(";").trim();
      if (others !== "") fields.push(name, others);
    } else if (!DROPPED.test(name)) fields.push(name, value);
  }
  const upgrade = upgradeOf(head);
  return upgrade === undefined ? fields : [...fields, "connection", "Upgrade", "upgrade", upgrade];
}

/** Filters response headers: a service may set cookies only for its own host, and none of ours. */
export function headForBrowser(head: string): string {
  const [first = "", ...lines] = head.split("\r\n");
  const kept = lines.flatMap((line) => {
    // This header would clear the cookies of the whole domain.
    if (/^clear-site-data:/i.test(line)) return [];
    if (!/^set-cookie:/i.test(line)) return line;
    if (OWN_COOKIE.test(line.slice(line.indexOf(":") + 1))) return [];
    return line.split(";").filter((part) => !/^\s*domain\s*=/i.test(part)).join(";");
  });
  if (first.startsWith("HTTP/1.0 ")) kept.push("connection: close");
  return [first.replace(/^HTTP\/1\.0/, "HTTP/1.1"), ...kept].join("\r\n");
}
