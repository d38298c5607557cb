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
import { CertificateFiles, checkedPem, type Pem } from "./certificate_files.ts";
import type { Logger } from "./log.ts";

/** A request. Redirects are not followed by default: they lead to hosts that nobody configured. */
export interface HttpRequest extends Omit<RequestInit, "client"> {
  /** From {@linkcode createHttpClient}, for a server with its own CA. */
  readonly client?: Deno.HttpClient | ReloadingClient | undefined;
  /** Keeps the URL out of traces. */
  readonly isUrlSecret?: boolean;
}

/** A connection pool that follows the CAs in a file. */
export interface ReloadingClient extends Disposable {
  current(): { readonly pem: string; readonly client: Deno.HttpClient };
}

/** Like the runtime's own trust store, this applies to the whole thread. */
let trusted: ReloadingClient | undefined;

interface ReloadOptions {
  readonly log?: Logger;
  /** Returns the CAs to trust from the file's text, or throws. */
  readonly read?: (text: string) => string;
  /** The other CAs to trust; by default those of {@linkcode trustAuthorities}. */
  readonly others?: () => string;
}

/** Creates a connection pool that also trusts the CAs in a file, whenever that changes. */
export function createReloadingClient(
  ca: string | undefined,
  { log, read = (text) => text, others = () => trusted?.current().pem ?? "" }: ReloadOptions = {},
): ReloadingClient {
  const load = (texts: Pem, previous?: Pem): Pem =>
    checkedPem({ ca: texts.ca === undefined ? undefined : read(texts.ca) }, previous);
  const files = new CertificateFiles({ ca }, load, log);
  let pool: ReturnType<ReloadingClient["current"]> | undefined;
  const current: ReloadingClient["current"] = () => {
    const caCerts = [files.current().ca ?? "", others()].filter(Boolean);
    const pem = caCerts.join("\n");
    if (pool?.pem === pem) return pool;
    const client = Deno.createHttpClient({ caCerts });
    // Running requests keep their connections.
    pool?.client.close();
    return pool = { pem, client };
  };
  return { current, [Symbol.dispose]: () => pool?.client.close() };
}

/** Makes all requests trust the CAs in this file too, until the result is disposed. */
export function trustAuthorities(path: string, options: ReloadOptions): Disposable {
  const own = trusted = createReloadingClient(path, { ...options, others: () => "" });
  return {
    [Symbol.dispose]: () => {
      if (trusted === own) trusted = undefined;
      own[Symbol.dispose]();
    },
  };
}

/** Creates a connection pool that also trusts the CAs in `pem`. The caller closes it. */
export function createHttpClient(pem = "", identity?: Deno.TlsCertifiedKeyPem): Deno.HttpClient {
  return Deno.createHttpClient({
    caCerts: [pem, trusted?.current().pem ?? ""].filter(Boolean),
    ...identity,
  });
}

/** Sends a request whose response is streamed. The caller limits its time and size. */
export async function fetchStream(url: string | URL, request: HttpRequest): Promise<Response> {
  const { client: given = trusted, isUrlSecret, ...rest } = request;
  const client = given && "current" in given ? given.current().client : given;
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
