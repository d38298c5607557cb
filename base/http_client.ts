// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The client for all outbound HTTP requests: trusted CAs, redirects, timeouts and size limits.
 * The runtime applies `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` to each of them.
 *
 * @module
 */

import { readAtMost } from "./bytes.ts";
import { CodedError, formatError } from "./errors.ts";
import { fetchSecretUrl } from "./telemetry.ts";

/** A request. Redirects are not followed by default: they lead to hosts that nobody configured. */
export interface HttpRequest extends RequestInit {
  /** From {@linkcode createHttpClient}, for a server with its own CA. */
  readonly client?: Deno.HttpClient | undefined;
  /** Keeps the URL out of traces. */
  readonly isUrlSecret?: boolean;
}

/** Like the runtime's own trust store, this applies to the whole thread. */
let trusted: { readonly pem: string; readonly client: Deno.HttpClient } | undefined;

/** Makes all requests trust these CAs too, until the result is disposed. */
export function trustAuthorities(pem: string): Disposable {
  const client = createHttpClient(pem);
  trusted = { pem, client };
  return {
    [Symbol.dispose]: () => {
      if (trusted?.client === client) trusted = undefined;
      client.close();
    },
  };
}

/** Creates a connection pool that also trusts the CAs in `pem`. The caller closes it. */
export function createHttpClient(pem = "", identity?: Deno.TlsCertifiedKeyPem): Deno.HttpClient {
  return Deno.createHttpClient({ caCerts: [pem, trusted?.pem ?? ""].filter(Boolean), ...identity });
}

/** Sends a request whose response is streamed. The caller limits its time and size. */
export async function fetchStream(url: string | URL, request: HttpRequest): Promise<Response> {
  const { client = trusted?.client, isUrlSecret, ...rest } = request;
  const init = { redirect: "manual" as const, ...rest, ...client && { client } };
  try {
    return await (isUrlSecret ? fetchSecretUrl(new URL(url), init) : fetch(url, init));
  } catch (error) {
    throw explainTlsError(error);
  }
}

/**
 * Sends a request and reads the whole response, by default within 30 s and 4 MiB.
 *
 * @throws CodedError `deadlineExceeded` or `resourceExhausted` beyond these limits.
 */
export async function fetchBuffered(
  url: string | URL,
  request: HttpRequest & { readonly timeoutMs?: number; readonly maxBytes?: number },
): Promise<Response> {
  const { timeoutMs = 30_000, maxBytes = 4 << 20 } = request;
  const late = new AbortController();
  const timer = setTimeout(
    () => late.abort(new CodedError("deadlineExceeded", `No answer within ${timeoutMs} ms`)),
    timeoutMs,
  );
  try {
    const signal = request.signal ? AbortSignal.any([request.signal, late.signal]) : late.signal;
    const response = await fetchStream(url, { ...request, signal });
    const body = await readAtMost(response.body, maxBytes, "The response", "resourceExhausted");
    return new Response(response.body && body, response);
  } finally {
    clearTimeout(timer);
  }
}

/** Returns an error that says how to fix the certificate, or the given error. */
function explainTlsError(error: unknown): unknown {
  if (!formatError(error).includes("CaUsedAsEndEntity")) return error;
  return new Error(
    "the server presents a CA certificate as its own, which is not accepted even if it is trusted: " +
      'issue a server certificate, or make the self-signed one with "openssl req -x509 … -addext basicConstraints=critical,CA:FALSE"',
  );
}
