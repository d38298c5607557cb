// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * TLS over any byte stream, as client and as server.
 *
 * It is `node:tls` over an adapter, because the runtime's own TLS takes only TCP connections and
 * cannot accept a self-signed certificate for one connection alone.
 *
 * @module
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import tls from "node:tls";
import { LRUCache } from "lru-cache";
import { setListeningTimeout } from "../../base/event_loop_lag.ts";
import { CodedError } from "../../base/errors.ts";
import { isIssuedBy, parseCaBundle } from "./client_certificate.ts";
import { type Carrier, duplexOf, MAX_UNDECRYPTED_BYTES, SocketStream } from "./duplex.ts";
import type { ByteStream } from "./stream.ts";

/** A byte stream that is encrypted. */
export interface TlsStream extends ByteStream {
  /** The peer's certificate, verified or not, if it sent one. Read it while the stream is open. */
  readonly peerCertificate: X509Certificate | undefined;
  /** The negotiated application protocol, for example `h2`. */
  readonly alpn: string | undefined;
}

/** Options of {@linkcode wrapTlsClient}. All certificates and keys are PEM. */
export interface TlsClientOptions {
  /** The CA certificates to trust instead of the system's. */
  readonly ca?: string;
  /** The client's certificate chain and its key. */
  readonly cert?: string;
  readonly key?: string;
  /** Name sent to and expected of the server; never an IP address. */
  readonly serverName?: string;
  /** The IP address or name to verify the server's certificate against; `serverName` by default. */
  readonly verifyAddress?: string;
  /** Accepts any certificate, for a peer that is not known yet. */
  readonly insecure?: boolean;
  /** Uses large reads from the start, which costs less CPU but more memory per connection. */
  readonly isBulk?: boolean;
  readonly alpn?: readonly string[];
  /** Time for the handshake, in milliseconds. */
  readonly timeoutMs?: number;
}

/** Options of {@linkcode wrapTlsServer}. All certificates and keys are PEM. */
export interface TlsServerOptions {
  readonly cert: string;
  readonly key: string;
  /** The CA certificates for verifying client certificates. */
  readonly ca?: string;
  /**
   * `request` also accepts clients with no certificate or an unverified one. `require` accepts only
   * clients whose certificate was signed by a CA in `ca`.
   */
  readonly requestClientCert?: "none" | "request" | "require";
  readonly alpn?: readonly string[];
  /** Time for the handshake, in milliseconds. */
  readonly timeoutMs?: number;
}

const HANDSHAKE_TIMEOUT_MS = 10_000;

// A server that requests client certificates without naming a CA would list the whole system trust
// store in its handshake, which makes the message too large for some clients.
const EMPTY_CA: string[] = [];

/** Enough for the Talos and Kubernetes credentials of 500 clusters. */
const MAX_CLIENT_CONTEXTS = 1_000;

/** Creating a context parses the key, and a cluster has one key. */
const clientContexts = new LRUCache<string, tls.SecureContext>({ max: MAX_CLIENT_CONTEXTS });

function clientContextOf({ ca, cert, key }: TlsClientOptions): tls.SecureContext {
  const id = JSON.stringify([ca, cert, key]);
  const context = clientContexts.get(id) ?? tls.createSecureContext({
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key: normalizeKey(key) }),
  });
  clientContexts.set(id, context);
  return context;
}

/**
 * Begins TLS as a client and resolves when the handshake is done. Throws a `CodedError`
 * (`unavailable`) when it fails; then the stream is closed.
 */
export async function wrapTlsClient(
  stream: ByteStream,
  options: TlsClientOptions,
): Promise<TlsStream> {
  const { serverName, verifyAddress, insecure = false, alpn = ["h2"] } = options;
  const expected = verifyAddress ?? serverName;
  if (!insecure && expected === undefined) {
    stream.close();
    throw new CodedError(
      "invalidArgument",
      "TLS needs a name or an address to verify the server's certificate against",
    );
  }
  const carrier = duplexOf(stream, options.isBulk);
  const socket = tls.connect({
    socket: carrier,
    ALPNProtocols: [...alpn],
    rejectUnauthorized: !insecure,
    // Without a `servername`, `node:tls` would ask the adapter for a host name, which it lacks.
    servername: serverName ?? "",
    secureContext: clientContextOf(options),
    ...(expected === undefined ? {} : {
      checkServerIdentity: (_: string, certificate: tls.PeerCertificate) =>
        tls.checkServerIdentity(expected, certificate),
    }),
  });
  return await handshake(socket, carrier, "secureConnect", options.timeoutMs);
}

/**
 * Begins TLS as a server and resolves when the handshake is done. Throws a `CodedError`
 * (`unavailable`, or `unauthenticated` for the client's certificate) when it fails; then the stream
 * is closed.
 */
export async function wrapTlsServer(
  stream: ByteStream,
  options: TlsServerOptions,
): Promise<TlsStream> {
  let secured: TlsStream | undefined;
  try {
    secured = await acceptTls(stream, options);
    if (options.requestClientCert !== "require") return secured;
    if (isTrusted(secured.peerCertificate, options.ca)) return secured;
    throw new CodedError(
      "unauthenticated",
      "TLS client presented no certificate from a trusted CA",
    );
  } catch (error) {
    // Invalid options fail before or after the handshake, while the stream is still open.
    secured?.close();
    stream.close();
    throw error;
  }
}

async function acceptTls(stream: ByteStream, options: TlsServerOptions): Promise<TlsStream> {
  const { requestClientCert = "none", alpn = ["h2"] } = options;
  const carrier = duplexOf(stream);
  // The type asks for a socket, the implementation takes any duplex.
  const socket = new tls.TLSSocket(carrier as never, {
    isServer: true,
    secureContext: contextOf(options),
    ALPNProtocols: [...alpn],
    requestCert: requestClientCert !== "none",
    rejectUnauthorized: requestClientCert === "require",
  });
  return await handshake(socket, carrier, "secure", options.timeoutMs);
}

function isTrusted(certificate: X509Certificate | undefined, ca: string | undefined): boolean {
  return certificate !== undefined && ca !== undefined && isIssuedBy(certificate, ca, Date.now());
}

/** Throws if the certificate, its key or the CA certificates are invalid. */
export function checkTlsServer(options: TlsServerOptions): void {
  // The runtime accepts any pair and fails only in a handshake, so check the pair here.
  const certificate = new X509Certificate(options.cert);
  if (!certificate.checkPrivateKey(createPrivateKey(normalizeKey(options.key)))) {
    throw new CodedError(
      "invalidArgument",
      "The key does not belong to the certificate: the TLS private key and certificate must be a pair",
    );
  }
  if (options.ca === undefined) return;
  // A partially written file contains the start of a certificate without its end.
  const begun = options.ca.split("-----BEGIN CERTIFICATE-----").length - 1;
  if (begun === 0 || parseCaBundle(options.ca).length < begun) {
    throw new CodedError("invalidArgument", "The CA bundle contains an invalid certificate");
  }
}

/** Caches the last TLS context: creating one parses the key, and a server reuses one key. */
let last: { readonly of: TlsServerOptions; readonly context: tls.SecureContext } | undefined;

function contextOf(of: TlsServerOptions): tls.SecureContext {
  const { cert, key, ca } = of;
  if (last?.of.cert === cert && last.of.key === key && last.of.ca === ca) return last.context;
  const context = tls.createSecureContext({ cert, key: normalizeKey(key), ca: ca ?? EMPTY_CA });
  last = { of, context };
  return context;
}

/**
 * Renames the PEM header `ED25519 PRIVATE KEY`. With that header, `node:tls` silently sends no
 * certificate. The key data is unchanged.
 */
export function normalizeKey(pem: string): string {
  return pem.replace(/(-----(?:BEGIN|END) )ED25519 (PRIVATE KEY-----)/g, "$1$2");
}

async function handshake(
  socket: tls.TLSSocket,
  carrier: Carrier,
  event: "secureConnect" | "secure",
  timeoutMs = HANDSHAKE_TIMEOUT_MS,
): Promise<TlsStream> {
  await new Promise<void>((resolve, reject) => {
    let receivedBytes = 0;
    const fail = (cause?: Error): void => {
      cancelTimeout();
      socket.destroy();
      carrier.destroy();
      reject(
        new CodedError("unavailable", "TLS handshake failed", {
          cause,
          details: { connectFailure: "tls", receivedBytes },
        }),
      );
    };
    const cancelTimeout = setListeningTimeout(
      () => fail(new Error("the handshake timed out")),
      timeoutMs,
    );
    const closed = (): void => fail(new Error("the peer closed the connection"));
    carrier.admit = (bytes) => {
      receivedBytes += bytes;
      if (receivedBytes > MAX_UNDECRYPTED_BYTES) fail(new Error("the handshake is too long"));
      return undefined;
    };
    socket.once("error", fail);
    socket.once("close", closed);
    // Until the handshake completes, the TLS socket does not see the end of the underlying stream.
    carrier.once("end", closed);
    carrier.once("close", closed);
    socket.once(event, () => {
      cancelTimeout();
      socket.off("error", fail);
      socket.off("close", closed);
      carrier.off("end", closed);
      carrier.off("close", closed);
      resolve();
    });
  });
  return new SecuredStream(socket, carrier, event === "secure");
}

/** Whether the peer had sent anything when a handshake failed with this error. */
export function hasPeerSent(error: unknown): boolean {
  return error instanceof CodedError && Number(error.details?.receivedBytes) > 0;
}

class SecuredStream implements TlsStream {
  readonly alpn: string | undefined;
  readonly #plain: SocketStream;
  readonly #carrier: Carrier;
  /** Clients parse the peer's certificate on demand: they rarely need it, and may be thousands. */
  #showing: tls.TLSSocket | undefined;
  #shown: X509Certificate | undefined;

  constructor(socket: tls.TLSSocket, carrier: Carrier, isServer: boolean) {
    this.alpn = socket.alpnProtocol || undefined;
    if (isServer) this.#shown = certificateOf(socket);
    else this.#showing = socket;
    this.#plain = new SocketStream(socket, carrier);
    this.#carrier = carrier;
  }

  get peerCertificate(): X509Certificate | undefined {
    return this.#shown ??= this.#showing && certificateOf(this.#showing);
  }

  read(buffer: Uint8Array): Promise<number | null> {
    return this.#plain.read(buffer);
  }

  write(data: Uint8Array): Promise<number> {
    return this.#plain.write(data);
  }

  closeWrite(): Promise<void> {
    return this.#plain.closeWrite();
  }

  close(): void {
    this.#plain.close();
    // Destroying the TLS socket does not close the underlying stream.
    this.#carrier.destroy();
  }
}

function certificateOf(socket: tls.TLSSocket): X509Certificate | undefined {
  const raw = socket.getPeerCertificate()?.raw;
  return raw === undefined ? undefined : new X509Certificate(raw);
}
