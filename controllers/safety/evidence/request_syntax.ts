// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses a health check that sends an HTTP request or a Prometheus query. No error quotes a URL or
 * a path, which may hold a token.
 *
 * @module
 */

import { asText, type Tree } from "../../../adapters/kubernetes/objects.ts";
import type { ServicePort } from "../../../adapters/kubernetes/service_proxy.ts";
import { conditionProblem } from "../presets/condition.ts";

/** A GET request whose response must have a status, or a query whose samples must meet a condition. */
export interface RequestCheck {
  readonly name: string;
  /** The server itself calls a URL. `path` is percent-encoded, and may have a query string. */
  readonly address: { readonly url: string } | ServicePort & { readonly path: string };
  /** Without it, any status from 200 to 399 passes, as in a Kubernetes probe. */
  readonly status?: number | undefined;
  /** The probes of a changed node send the request too. */
  readonly isFromNode?: boolean | undefined;
  readonly query?: { readonly text: string; readonly condition: string } | undefined;
}

/** Why a text cannot be the name of a check of any form. */
export function checkNameProblem(name: string): string | undefined {
  if (/^[\w.-]{1,63}$/.test(name)) return undefined;
  if (name === "") return 'name must be a text such as "shop"';
  return 'name must be at most 63 of the characters a-z, A-Z, 0-9, ".", "_" and "-", ' +
    `and is ${JSON.stringify(name.slice(0, 80))}`;
}

/** The keys that only this form of a check has. */
export const REQUEST_KEYS: readonly string[] = [
  "service",
  "url",
  "path",
  "status",
  "from",
  "query",
];

const KEYS = ["name", ...REQUEST_KEYS, "condition"];
const SERVICE = /^([a-z\d][a-z\d-]{0,62})\/([a-z\d][a-z\d-]{0,62}):([a-z\d][a-z\d-]{0,62})$/;
/** Characters in the URL, path or query of a health check. @limit Clusters */
const MAX_TEXT_LENGTH = 2_000;

/** The check, or why the fields are not valid. */
export function readRequestCheck(fields: Tree): RequestCheck | string {
  const unknown = Object.keys(fields).find((key) => !KEYS.includes(key));
  if (unknown !== undefined) {
    const keys = KEYS.join(", ");
    return `${JSON.stringify(unknown.slice(0, 80))} is none of the keys of a request: ${keys}`;
  }
  const name = asText(fields.name);
  const nameProblem = checkNameProblem(name);
  if (nameProblem !== undefined) return nameProblem;
  const long = KEYS.find((key) => asText(fields[key]).length > MAX_TEXT_LENGTH);
  if (long !== undefined) return `${long} must have at most ${MAX_TEXT_LENGTH} characters`;
  if ((fields.service === undefined) === (fields.url === undefined)) {
    return 'it needs either service, such as "shop/web:80", or url';
  }
  const address = fields.url === undefined ? readService(fields) : readUrl(fields);
  if (typeof address === "string") return address;
  const rest = fields.query === undefined ? readRequest(fields, address) : readQuery(fields);
  return typeof rest === "string" ? rest : { name, address, ...rest };
}

function readService(fields: Tree): RequestCheck["address"] | string {
  const [, namespace, service, port] = SERVICE.exec(asText(fields.service).trim().toLowerCase()) ??
    [];
  if (namespace === undefined || service === undefined || port === undefined) {
    return 'service must be NAMESPACE/NAME:PORT, such as "shop/web:80"';
  }
  if (Number(port) < 1 || Number(port) > 65_535) return `the port ${port} is not from 1 to 65535`;
  const text = fields.path === undefined ? "/" : asText(fields.path).trim();
  // The path follows that of the proxy, which it must not leave.
  const isPlain = /^\/[^\s#\\]*$/.test(text) && !/^[^?]*(?:\.|%2e){2}/i.test(text);
  const url = isPlain ? URL.parse(`http://service${text}`) : null;
  return url === null
    ? 'path must be a text such as "/healthz", without spaces, "#" or ".."'
    : { namespace, service, port, path: url.pathname + url.search };
}

function readUrl(fields: Tree): RequestCheck["address"] | string {
  const url = URL.parse(asText(fields.url).trim());
  if (url === null || !["http:", "https:"].includes(url.protocol)) {
    return 'url must be a text such as "https://shop.example.org/healthz"';
  }
  if (url.username !== "" || url.password !== "") {
    return "url must have no user name or password, because all readers of the cluster see it";
  }
  return fields.path === undefined ? { url: url.href } : "path must be part of the url";
}

function readRequest(
  fields: Tree,
  address: RequestCheck["address"],
): Pick<RequestCheck, "status" | "isFromNode"> | string {
  if (fields.condition !== undefined) return "condition needs a query; a request has a status";
  const status = fields.status === undefined ? undefined : String(fields.status).trim();
  if (status !== undefined && !/^[2-5]\d\d$/.test(status)) {
    return "status must be one number from 200 to 599";
  }
  if (fields.from !== undefined) {
    if (asText(fields.from).trim().toLowerCase() !== "node") return 'from must be "node"';
    if ("url" in address || !/^\d+$/.test(address.port)) {
      return '"from: node" needs a service with a port number, such as "shop/web:80"';
    }
  }
  return {
    status: status === undefined ? undefined : Number(status),
    isFromNode: fields.from !== undefined || undefined,
  };
}

function readQuery(fields: Tree): Pick<RequestCheck, "query"> | string {
  const other = ["status", "from"].find((key) => fields[key] !== undefined);
  if (other !== undefined) return `a query has no key "${other}"`;
  const [text, condition] = [asText(fields.query).trim(), asText(fields.condition).trim()];
  if (text === "") return 'query must be a text such as "sum(rate(http_errors_total[4m]))"';
  if (condition === "") return 'condition must be a text such as "value < 1"';
  const problem = conditionProblem(condition, "sample");
  return problem ? `condition: ${problem}` : { query: { text, condition } };
}
