// SPDX-License-Identifier: AGPL-3.0-or-later

/** The HTTP client for the Keeper's REST API. @module */

import { once } from "node:events";
import { CodedError, type ErrorCode } from "../../lib/base/errors.ts";
import { createHttpClient, fetchStream } from "../../lib/base/http_client.ts";
import { oneLine } from "../../lib/base/words.ts";

/** A JSON object. */
export type Fields = Record<string, unknown>;

/** The content of the credentials file. */
export interface Credentials {
  readonly keeper_url: string;
  readonly archon_jwt: string;
  /** The CA certificate, in PEM format. */
  readonly ca?: string | undefined;
  /** The client certificate and its key, in PEM format. */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

const PAGE = 1000;
const TIMEOUT_MS = 300_000;
const PROBE_MS = 5000;
const CODES: Readonly<Record<number, ErrorCode>> = {
  401: "unauthenticated",
  403: "permissionDenied",
  404: "notFound",
  409: "conflict",
  429: "unavailable",
};

/** Whether a server accepts connections, and has a trusted certificate. */
async function completesHandshake({ hostname, port }: URL, ca?: string): Promise<boolean> {
  const [address, signal] = [hostname.replace(/^\[|\]$/g, ""), AbortSignal.timeout(PROBE_MS)];
  let connection: Deno.Conn | undefined;
  try {
    const tcp = await Deno.connect({ hostname: address, port: Number(port || 443), signal });
    const tls = connection = await Deno.startTls(tcp, {
      hostname: address,
      caCerts: ca ? [ca] : [],
    });
    await Promise.race([tls.handshake(), once(signal, "abort")]);
    return !signal.aborted;
  } catch {
    return false;
  } finally {
    connection?.close();
  }
}

/** A Keeper refuses a client certificate by closing the connection after the handshake. */
async function explainHangUp(
  cause: unknown,
  url: URL,
  { ca, cert }: Credentials,
): Promise<unknown> {
  if (url.protocol !== "https:" || !await completesHandshake(url, ca)) return cause;
  const advice = cert
    ? "check that your client certificate is valid, and from the CA in listen.openapi.tls.client_ca"
    : "if it requires a client certificate, log in with --cert and --key";
  return new Error(`It closed the connection: ${advice}`);
}

export class KeeperClient {
  readonly #credentials: Credentials;
  readonly #http: Deno.HttpClient;

  constructor(credentials: Credentials) {
    this.#credentials = credentials;
    const { ca, cert, key } = credentials;
    this.#http = createHttpClient(ca, cert && key ? { cert, key } : undefined);
  }

  /**
   * Sends a request. `fields` fill the placeholders of a route such as `GET /souls/{sid}`; the
   * remaining fields become the query or the body.
   */
  async open(
    route: string,
    fields: Fields,
    signal: AbortSignal,
    headers: Record<string, string> = {},
  ): Promise<Response> {
    const { keeper_url, archon_jwt } = this.#credentials;
    const [method = "", pattern = ""] = route.split(" ");
    const url = new URL(
      `${keeper_url}/v1${
        pattern.replace(/\{(\w+)\}/g, (_, name) => segmentOf(name, fields[name]))
      }`,
    );
    const rest = Object.entries(fields).filter(([name, value]) =>
      value !== undefined && !pattern.includes(`{${name}}`)
    );
    const hasBody = method !== "GET" && method !== "DELETE";
    for (const [name, value] of hasBody ? [] : rest) url.searchParams.set(name, String(value));
    const response = await fetchStream(url, {
      method,
      signal,
      client: this.#http,
      headers: {
        ...headers,
        authorization: `Bearer ${archon_jwt}`,
        "content-type": "application/json",
      },
      body: hasBody ? JSON.stringify(Object.fromEntries(rest)) : null,
    }).catch(async (cause) => {
      throw new CodedError("unavailable", `Cannot reach the Keeper at "${keeper_url}"`, {
        cause: signal.aborted ? cause : await explainHangUp(cause, url, this.#credentials),
      });
    });
    if (response.ok) return response;
    const { status } = response;
    const { detail, errors = [], type } = await response.json().catch(() => null) ?? {};
    const lines = [
      String(detail ?? `"${keeper_url}" returned HTTP ${status} and does not look like a Keeper`) +
      (status === 401 ? ': log in with "soulctl archon login"' : ""),
      ...errors.map(({ path, message }: Fields) => `${path}: ${message}`),
    ];
    throw new CodedError(
      CODES[status] ?? (status >= 500 ? "unavailable" : "invalidArgument"),
      lines.map(oneLine).join("\n  "),
      { details: { status, type } },
    );
  }

  async ask<Reply = Fields>(route: string, fields: Fields = {}): Promise<Reply> {
    const stop = new AbortController();
    const timer = setTimeout(
      () => stop.abort(new Error("The Keeper did not respond within five minutes")),
      TIMEOUT_MS,
    );
    try {
      const text = await (await this.open(route, fields, stop.signal)).text() || "{}";
      if (text.startsWith("{")) return JSON.parse(text);
      throw new CodedError(
        "unavailable",
        `"${this.#credentials.keeper_url}" did not return JSON and does not look like a Keeper`,
      );
    } finally {
      clearTimeout(timer);
    }
  }

  /** Fetches all pages of a list, or only its first `limit` items. */
  async list(
    route: string,
    { limit = Infinity, ...fields }: Fields = {},
  ): Promise<{ items: Fields[]; total: number }> {
    for (const items: Fields[] = [];;) {
      const page = await this.ask<{ items: Fields[]; total: number }>(route, {
        ...fields,
        offset: items.length,
        limit: Math.min(PAGE, Number(limit) - items.length),
      });
      items.push(...page.items);
      if (page.items.length < PAGE || items.length >= Number(limit)) {
        return { items, total: page.total };
      }
    }
  }

  close(): void {
    this.#http.close();
  }
}

/**
 * Encodes a path segment. Rejects an empty value or only dots, which would select another route.
 */
function segmentOf(name: string, value: unknown): string {
  if (!/^\.*$/.test(String(value))) return encodeURIComponent(String(value));
  throw new CodedError(
    "invalidArgument",
    `The ${name} is missing: got "${value}", but this argument must not be empty or only dots`,
  );
}
