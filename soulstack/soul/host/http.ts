// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sends the HTTP requests of tasks. It connects to exactly the IP address that passed the
 * private-address check, also after each redirect, which `fetch` cannot guarantee. A proxy gets the
 * host name instead, because proxy rules use names.
 *
 * @module
 */

import { lookup } from "node:dns/promises";
import type { IncomingMessage } from "node:http";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { redactUrl } from "../../../lib/base/redact.ts";
import { VERSION } from "../../../lib/base/version.ts";
import { readKeyFile } from "../../../lib/base/text_file.ts";
import { isAddress, parsePeerIp, subnetContains } from "../../../lib/lang/ip.ts";
import { parseDurationMs } from "../../destiny/modules/forms.ts";
import { deadline } from "./deadline.ts";
import { unlessAbsent } from "./disk.ts";
import { failure } from "./failure.ts";
import type { Host } from "./host.ts";
import type { Params } from "./plan.ts";
import { networkEnvironment } from "./programs.ts";
import { findProxy, type HttpProxy, nameOf, openTunnel, portOf } from "./proxy.ts";

const MAX_REDIRECTS = 10;
const REDIRECTS = [301, 302, 303, 307, 308];
/**
 * Deno loses a close_notify that arrives while the socket is paused, and with it the end of a body
 * that has no length. Responses are consumed faster than they arrive, so this buffer never fills.
 */
const TLS_BUFFER_BYTES = 16 << 20;
const CA_FILES = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];
const PRIVATE_NETWORKS = [
  "0.0.0.0/8",
  "10.0.0.0/8",
  "100.64.0.0/10",
  "127.0.0.0/8",
  "169.254.0.0/16",
  "172.16.0.0/12",
  "192.0.0.0/24",
  "192.168.0.0/16",
  "198.18.0.0/15",
  "224.0.0.0/3",
];
/** NAT64 and 6to4 addresses embed an IPv4 address, at this byte. */
const EMBEDDING_NETWORKS = [["64:ff9b::/96", 12], ["2002::/16", 2]] as const;
const DISABLED_CHECK_WARNINGS = {
  allow_http: "the connection may be without TLS",
  allow_private: "private addresses may be reached",
  insecure_skip_verify: "the certificate is not checked",
} as const;

type Probe = Params<"core.http.probe">;
type Request = Omit<Probe, "method" | "status_codes" | "read_only"> & Partial<Probe>;

/** Whether an IP address is outside the public Internet. */
export function isPrivateAddress(address: string): boolean {
  const ip = parsePeerIp(address);
  if (ip === undefined) return true;
  const isIn = (network: string): boolean => subnetContains(network, ip.toString());
  if (ip.kind() === "ipv4") return PRIVATE_NETWORKS.some(isIn);
  const [, at] = EMBEDDING_NETWORKS.find(([network]) => isIn(network)) ?? [];
  if (at === undefined) return !isIn("2000::/3");
  return isPrivateAddress(ip.toByteArray().slice(at, at + 4).join("."));
}

function refusePrivate(request: Request, url: URL, address: string): void {
  if (request.allow_private || !isPrivateAddress(address)) return;
  throw failure(
    "private_address",
    `Cannot request "${
      redactUrl(url.href)
    }": ${address} is a private address; set allow_private if that is intended`,
  );
}

/** Runs the checks that need no network, and warns about each disabled safety check. */
export function checkRequest(host: Host, request: Request, url = new URL(request.url)): void {
  for (const [rule, meaning] of Object.entries(DISABLED_CHECK_WARNINGS)) {
    if (request[rule as keyof typeof DISABLED_CHECK_WARNINGS]) {
      host.warnings.add(`${rule}: ${meaning}`);
    }
  }
  if (url.protocol !== "https:" && !(url.protocol === "http:" && request.allow_http)) {
    throw failure(
      "not_https",
      `Cannot request "${redactUrl(url.href)}": use https, or set allow_http for http`,
    );
  }
  if (isAddress(nameOf(url))) refusePrivate(request, url, nameOf(url));
}

/** Reads the system's CA bundle, so that the agent trusts the same CAs as curl on this host. */
function readSystemCas(): string | undefined {
  const named = Deno.env.get("SSL_CERT_FILE");
  if (named) return readKeyFile(named);
  return CA_FILES.map((path) => unlessAbsent(() => readKeyFile(path))).find(
    Boolean,
  );
}

async function dial(
  host: Host,
  request: Request,
  url: URL,
  way: string | HttpProxy,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const first = new URL(request.url);
  const isOwnOrigin = url.origin === first.origin;
  const isTls = url.protocol === "https:";
  // Imported lazily: in the executable, a static import would slow the start of every subcommand.
  const client = await (isTls ? import("node:https") : import("node:http"));
  const tls = isTls && {
    servername: isAddress(nameOf(url)) ? "" : nameOf(url),
    rejectUnauthorized: !request.insecure_skip_verify,
    ca: readSystemCas(),
    highWaterMark: TLS_BUFFER_BYTES,
  };
  const isDirect = typeof way === "string";
  const isRelayed = !isDirect && !isTls;
  const secured = !isDirect && tls && (await import("node:tls")).connect({
    ...tls,
    host: nameOf(url),
    socket: host.cleanup.adopt(await openTunnel(way, url, signal), (socket) => socket.destroy()),
  });
  return await new Promise((resolve, reject) => {
    const call = client.request({
      ...isDirect ? { host: way, port: portOf(url) } : { host: way.host, port: way.port },
      path: (isRelayed ? url.origin : "") + url.pathname + url.search,
      method: request.method ?? "GET",
      headers: {
        host: url.host,
        "user-agent": `batuta/${VERSION}`,
        ...isRelayed && way.headers,
        ...isOwnOrigin && request.headers,
      },
      auth: isOwnOrigin && first.username
        ? decodeURIComponent(`${first.username}:${first.password}`)
        : null,
      signal,
      ...secured ? { createConnection: () => secured } : { agent: false, ...tls },
    }, resolve);
    host.cleanup.defer(() => void call.destroy());
    call.on("error", reject).end();
  });
}

async function send(
  host: Host,
  request: Request,
  url: URL,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  checkRequest(host, request, url);
  const proxy = findProxy(url, networkEnvironment());
  const found = proxy && request.allow_private
    ? []
    : await lookup(nameOf(url), { all: true }).catch((cause) => {
      throw proxy
        ? new Error(
          "this host cannot resolve the name; set allow_private to let the proxy resolve it",
          { cause },
        )
        : cause;
    });
  for (const { address } of found) refusePrivate(request, url, address);
  if (proxy) {
    return await dial(host, request, url, proxy, signal).catch((cause) => {
      throw new Error(`through the proxy ${proxy.host}:${proxy.port}`, { cause });
    });
  }
  // Try IPv4 first, because many hosts have an IPv6 address but no IPv6 route.
  found.sort((a, b) => a.family - b.family);
  let firstError: unknown;
  for (const { address } of found) {
    signal.throwIfAborted();
    try {
      return await dial(host, request, url, address, signal);
    } catch (error) {
      firstError ??= error;
    }
  }
  throw firstError;
}

/** Follows redirects and passes the final response to `read`, all within the request's timeout. */
export async function exchange<T>(
  host: Host,
  request: Request,
  read: (status: number, body: AsyncIterable<Uint8Array>) => Promise<T>,
): Promise<T> {
  using limit = deadline(parseDurationMs(request.timeout) ?? 0, host.signal);
  const action = `Cannot request "${redactUrl(request.url)}"`;
  try {
    let url = new URL(request.url);
    for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects++) {
      const answer = await send(host, request, url, limit.signal);
      const { statusCode = 0, headers: { location } } = answer;
      if (
        !location || !REDIRECTS.includes(statusCode) || request.status_codes?.includes(statusCode)
      ) {
        const value = await read(statusCode, answer);
        // A body without Content-Length ends without an error when the timeout closes the
        // connection.
        limit.signal.throwIfAborted();
        return value;
      }
      answer.destroy();
      url = new URL(location, url);
    }
    throw failure("redirects", `${action}: more than ${MAX_REDIRECTS} redirects`);
  } catch (error) {
    if (error instanceof CodedError) throw error;
    if (limit.signal.aborted) {
      throw failure("timeout", `${action}: no complete response within ${request.timeout}`);
    }
    throw failure("request_failed", `${action}: ${formatError(error)}`);
  }
}
