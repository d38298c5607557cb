// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sends HTTP requests to a cluster's Kubernetes API, with connection pooling and failover.
 *
 * If a control plane does not answer in time, the request goes to the next one. So every request
 * must be idempotent.
 *
 * @module
 */

import { RoundTrip, RoundTrips } from "../../lib/base/round_trip.ts";
import { withListeningTimeout } from "../../lib/base/event_loop_lag.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { readHostPort } from "../../lib/lang/host_port.ts";
import type { ByteStream } from "../../lib/rpc/stream/stream.ts";
import { type TlsStream, wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import { createClientCertificates } from "./client_certificates.ts";
import {
  type HttpConnection,
  type HttpRequest,
  type HttpResponse,
  openHttpConnection,
  readText,
} from "../../lib/rpc/http1/client.ts";
import { IdleConnections } from "./idle_connections.ts";
import type { IssueClientCertificate, KubernetesTarget } from "./target.ts";

/** Opens streams to addresses inside the tunnel. */
export interface KubernetesDialer {
  dial(address: string, port: number, options: { signal?: AbortSignal }): Promise<ByteStream>;
}

export interface KubernetesCallerOptions {
  readonly net: KubernetesDialer;
  readonly clock: Clock;
  readonly issueClientCertificate: IssueClientCertificate;
  /** The timeout of a request to one control plane, in ms; 5,000 by default. */
  readonly answerMs?: number;
}

/** A complete HTTP response. */
export interface KubernetesReply {
  readonly status: number;
  readonly text: string;
}

/** The CAs to trust, and the client's certificate and key; PEM. */
export type KubernetesCredentials = Readonly<Record<"ca" | "cert" | "key", string>>;

/** Options of a call. */
export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
  /** Overrides the default timeout. */
  readonly timeoutMs?: number;
}

/** An HTTP client for the Kubernetes APIs of all clusters. */
export interface KubernetesCaller {
  /**
   * Sends a request and reads the whole reply, whatever its status. Throws a `CodedError`:
   * `unavailable` when no control plane answers, `cancelled` by the signal.
   */
  call(
    target: KubernetesTarget,
    request: HttpRequest,
    options?: CallOptions,
  ): Promise<KubernetesReply>;
  /** Sends a request and streams the response until the signal aborts or the server ends it. */
  stream(
    target: KubernetesTarget,
    request: HttpRequest,
    options: { readonly signal: AbortSignal },
  ): Promise<HttpResponse>;
  /** The credentials for {@linkcode connectToCluster}, which are valid for at least 12 hours. */
  credentialsOf(target: KubernetesTarget): Promise<KubernetesCredentials>;
  close(): void;
}

const REQUEST_TIMEOUT_MS = 5_000;

/** Timeout of lists and writes: an admission webhook may take 30 s, and so may a large list on a slow link. */
export const SLOW_CALL_MS = 35_000;

/** Lists are paginated, so every response is far smaller than this limit. */
const MAX_REPLY_BYTES = 32 * 1024 * 1024;

/**
 * The maximum age of a reused connection. The API server checks the client certificate on each
 * request, and at the handshake the certificate was valid for at least 12 more hours.
 */
const REUSED_FOR_MS = 6 * 3_600_000;

/** Every API server certificate contains this name, while its IP addresses differ by machine. */
const SERVER_NAME = "kubernetes";

/** Creates a caller without connections. */
export function createKubernetesCaller(options: KubernetesCallerOptions): KubernetesCaller {
  const { answerMs = REQUEST_TIMEOUT_MS } = options;
  const pool = createPool(options);
  return {
    call: (target, request, { signal, timeoutMs = answerMs } = {}) =>
      eachEndpoint(
        target,
        signal,
        (endpoint) =>
          pool.use(
            target,
            endpoint,
            "",
            { signal, timeoutMs },
            async (connection, release) => {
              const response = await connection.send(request);
              const text = await readText(response, MAX_REPLY_BYTES);
              release();
              return { status: response.status, text };
            },
          ),
      ),
    stream: (target, request, { signal }) =>
      eachEndpoint(target, signal, (endpoint) => {
        const answered = { signal, timeoutMs: answerMs };
        // Watches reuse their connection; otherwise thousands of them would each cost a TLS
        // handshake.
        const purpose = request.target.split("?", 1)[0] ?? "";
        return pool.use(target, endpoint, purpose, answered, async (connection, release) => {
          const response = await connection.send(request);
          return { ...response, body: releasing(response.body, connection, release, signal) };
        });
      }),
    credentialsOf: pool.credentialsOf,
    close: () => pool.close(),
  };
}

/** Opens a dedicated TLS connection to the first control plane that accepts it. */
export function connectToCluster(
  net: KubernetesDialer,
  target: Pick<KubernetesTarget, "cluster" | "endpoints">,
  credentials: KubernetesCredentials,
  { signal, alpn }: { readonly signal: AbortSignal; readonly alpn: readonly string[] },
): Promise<{ readonly stream: TlsStream; readonly endpoint: string }> {
  return eachEndpoint(target, signal, async (endpoint) => ({
    endpoint,
    stream: await dial(net, endpoint, credentials, { signal, timeoutMs: REQUEST_TIMEOUT_MS }, alpn),
  }));
}

function dial(
  net: KubernetesDialer,
  endpoint: string,
  credentials: KubernetesCredentials,
  { signal, timeoutMs, roundTrip = new RoundTrip() }: Deadline,
  alpn: readonly string[] = ["http/1.1"],
): Promise<TlsStream> {
  const { host, port } = readHostPort(endpoint, "endpoint");
  let stream: ByteStream | undefined;
  const connect = async (signal: AbortSignal): Promise<TlsStream> => {
    stream = await roundTrip.measure(() => net.dial(host, port, { signal }));
    // Close a connection that was established after the timeout.
    if (signal.aborted) stream.close();
    // An HTTP/2 connection carries the responses of many requests.
    const isBulk = alpn.includes("h2");
    return await wrapTlsClient(stream, {
      ...credentials,
      verifyAddress: SERVER_NAME,
      alpn,
      isBulk,
    });
  };
  return withListeningTimeout(
    () => roundTrip.extend(timeoutMs),
    signal,
    (signal) => until(signal, () => stream?.close(), () => connect(signal)),
  );
}

/** The timeout counts listening time, and grows with the round-trip time. */
interface Deadline {
  readonly signal: AbortSignal | undefined;
  readonly timeoutMs: number;
  readonly roundTrip?: RoundTrip;
}

/** Streams a response body. The connection is closed if the reader stops or the signal aborts. */
async function* releasing(
  body: AsyncIterable<Uint8Array>,
  connection: HttpConnection,
  release: () => void,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void, undefined> {
  const close = (): void => connection.close();
  signal.addEventListener("abort", close, { once: true });
  try {
    if (!signal.aborted) yield* body;
  } finally {
    signal.removeEventListener("abort", close);
    if (signal.aborted) close();
    else release();
  }
}

/** The result of the first control plane that answers. */
async function eachEndpoint<T>(
  { cluster, endpoints }: Pick<KubernetesTarget, "cluster" | "endpoints">,
  signal: AbortSignal | undefined,
  ask: (endpoint: string) => Promise<T>,
): Promise<T> {
  const failures: string[] = [];
  for (const endpoint of endpoints) {
    try {
      return await ask(endpoint);
    } catch (error) {
      if (signal?.aborted) {
        throw new CodedError("cancelled", `The call to cluster "${cluster}" was cancelled`);
      }
      failures.push(`${endpoint}: ${formatError(error)}`);
    }
  }
  const reason = failures.length === 0 ? "the cluster has no control plane" : failures.join("; ");
  throw new CodedError(
    "unavailable",
    `The Kubernetes API of cluster "${cluster}" does not answer: ${reason}`,
  );
}

interface Pool extends Pick<KubernetesCaller, "credentialsOf"> {
  /** Runs one request on an idle or a new connection. `exchange` must release it or throw. */
  use<T>(
    target: KubernetesTarget,
    endpoint: string,
    purpose: string,
    deadline: Deadline,
    exchange: (connection: HttpConnection, release: () => void) => Promise<T>,
  ): Promise<T>;
  close(): void;
}

function createPool(options: KubernetesCallerOptions): Pool {
  const { net, clock, issueClientCertificate, answerMs = REQUEST_TIMEOUT_MS } = options;
  const certificateOf = createClientCertificates(issueClientCertificate, clock);
  const idle = new IdleConnections();
  const roundTrips = new RoundTrips();
  let isClosed = false;
  const keep = (key: string, connection: HttpConnection, openedMs: number): void => {
    // After the clock was set back, the certificate of the handshake may not be valid yet.
    const isOld = clock.nowMs() < openedMs || clock.nowMs() - openedMs > REUSED_FOR_MS;
    if (isClosed || isOld || !connection.isReusable) return connection.close();
    idle.put({ key, connection, openedMs, sinceMs: clock.nowMs() });
  };
  const credentialsOf: Pool["credentialsOf"] = async ({ authority, accepted = "" }) => {
    const { crt, key } = await certificateOf(authority);
    return { ca: `${authority.crt}\n${accepted}`, cert: crt, key: key.reveal() };
  };
  return {
    credentialsOf,
    use: (target, endpoint, purpose, deadline, exchange) =>
      roundTrips.call(endpoint, deadline, async (signal, roundTrip) => {
        const key = `${endpoint} ${purpose} ${target.authority.crt}${target.accepted ?? ""}`;
        const run = async (connection: HttpConnection, openedMs = clock.nowMs()) => {
          const close = (): void => connection.close();
          try {
            return await until(
              signal,
              close,
              () => exchange(connection, () => keep(key, connection, openedMs)),
            );
          } catch (error) {
            close();
            throw error;
          }
        };
        const free = idle.take(key, clock.nowMs());
        if (free !== undefined) {
          try {
            return await run(free.connection, free.openedMs);
          } catch (error) {
            // The server may have closed its idle connections, so only a failure on a new one counts.
            idle.close(key);
            if (signal.aborted) throw error;
          }
        }
        const credentials = await credentialsOf(target);
        // An unreachable control plane is skipped quickly, however long the call itself may take.
        const stream = await dial(net, endpoint, credentials, {
          signal,
          timeoutMs: answerMs,
          roundTrip,
        });
        // The API server refuses a WebSocket whose Host header has an IPv4 address in brackets.
        return await run(openHttpConnection(stream, endpoint.replace(/^\[([\d.]+)\]/, "$1")));
      }),
    close: () => {
      isClosed = true;
      idle.close();
    },
  };
}

/** Runs `work`, and calls `cancel` to stop it if the signal aborts. */
async function until<T>(
  signal: AbortSignal,
  cancel: () => void,
  work: () => Promise<T>,
): Promise<T> {
  signal.addEventListener("abort", cancel, { once: true });
  try {
    if (signal.aborted) cancel();
    return await work();
  } catch (error) {
    if (!signal.aborted) throw error;
    throw new CodedError("deadlineExceeded", "the request timed out");
  } finally {
    signal.removeEventListener("abort", cancel);
  }
}
