// SPDX-License-Identifier: AGPL-3.0-or-later

/** A TLS listener that reloads its certificate when the certificate files change. @module */

import { CertificateFiles, type Pem } from "../../base/certificate_files.ts";
import type { Logger } from "../../base/log.ts";
import { CodedError } from "../../base/errors.ts";
import { MessageQueue } from "./message_queue.ts";
import type { IncomingStream, StreamListener } from "./stream.ts";
import { listenTcp, type TcpAddress } from "./tcp.ts";
import { checkTlsServer, hasPeerSent, type TlsServerOptions, wrapTlsServer } from "./tls.ts";
import { peekFirstByte } from "./first_byte.ts";

/** What a listener does besides TLS. */
export interface AcceptOptions {
  readonly onHandshake?: HandshakeObserver | undefined;
  /** Asked for each peer that begins HTTP/2 without TLS. Otherwise it fails the handshake. */
  readonly allowsPlaintext?: (() => boolean) | undefined;
}

export interface TlsListenerOptions extends TcpAddress, AcceptOptions {
  /** PEM files of the certificate chain, its key, and the CAs for client certificates. */
  readonly certFile: string;
  readonly keyFile: string;
  readonly caFile?: string;
  readonly requestClientCert?: TlsServerOptions["requestClientCert"];
  readonly alpn?: readonly string[];
  readonly handshakeTimeoutMs?: number;
  readonly log?: Logger;
}

/** Learns how each handshake ended, unless the peer sent nothing, as a TCP health check does. */
export type HandshakeObserver = (remoteAddress: string, error?: unknown) => void;

// Limit concurrent handshakes, because they cost CPU and memory before the peer is authenticated.
const MAX_HANDSHAKES = 512;

/** The start of HTTP/2's preface. No TLS record begins with it. */
const HTTP2_FIRST_BYTE = "P".charCodeAt(0);
const FIRST_BYTE_TIMEOUT_MS = 10_000;

/** A listener whose certificate can be replaced. */
export interface TlsListener extends StreamListener {
  readonly certFile: string;
  /** Reads the certificate files now, even if they seem unchanged. A failure is only logged. */
  reload(): void;
}

/** Listens on TCP with TLS. Throws a `CodedError` when that or reading the files is impossible. */
export function listenTls(options: TlsListenerOptions): TlsListener {
  const files = openFiles(options);
  return {
    ...acceptTls(listenTcp(options), () => files.current(), options),
    certFile: options.certFile,
    reload: () => files.reload(),
  };
}

/** Yields the streams of a listener after their TLS handshakes. */
export function acceptTls(
  tcp: StreamListener,
  current: () => TlsServerOptions,
  { onHandshake, allowsPlaintext }: AcceptOptions = {},
): StreamListener {
  const ready = new MessageQueue<IncomingStream>({ onReturn: () => close() });
  let handshakes = 0;
  let closed = false;
  const close = (): void => {
    closed = true;
    tcp.close();
    ready.end();
  };
  const encrypt = async (incoming: IncomingStream): Promise<void> => {
    handshakes++;
    try {
      const peeked = allowsPlaintext && await peekFirstByte(incoming.stream, FIRST_BYTE_TIMEOUT_MS);
      if (peeked && peeked.firstByte === undefined) return peeked.close();
      const stream = peeked?.firstByte === HTTP2_FIRST_BYTE && allowsPlaintext?.()
        ? peeked
        : await wrapTlsServer(peeked ?? incoming.stream, current());
      onHandshake?.(incoming.remoteAddress);
      if (closed) stream.close();
      else ready.push({ ...incoming, stream });
    } catch (error) {
      // Failed handshakes are routine on a public port; the stream is already closed.
      if (hasPeerSent(error)) onHandshake?.(incoming.remoteAddress, error);
    } finally {
      handshakes--;
    }
  };
  void (async () => {
    for await (const incoming of tcp) {
      if (handshakes >= MAX_HANDSHAKES) incoming.stream.close();
      else void encrypt(incoming);
    }
    ready.end();
  })();
  return {
    port: tcp.port,
    close,
    [Symbol.asyncIterator]: () => ready,
  };
}

function openFiles(options: TlsListenerOptions): CertificateFiles<TlsServerOptions> {
  const { certFile, keyFile, caFile, requestClientCert, alpn, handshakeTimeoutMs, log } = options;
  const load = ({ cert = "", key = "", ca }: Pem): TlsServerOptions => {
    const loaded: TlsServerOptions = {
      cert,
      key,
      ...(ca === undefined ? {} : { ca }),
      ...(requestClientCert === undefined ? {} : { requestClientCert }),
      ...(alpn === undefined ? {} : { alpn }),
      ...(handshakeTimeoutMs === undefined ? {} : { timeoutMs: handshakeTimeoutMs }),
    };
    checkTlsServer(loaded);
    return loaded;
  };
  try {
    return new CertificateFiles({ cert: certFile, key: keyFile, ca: caFile }, load, log);
  } catch (cause) {
    const message = "Cannot read the certificate files of the TLS listener";
    throw new CodedError("invalidArgument", message, { cause, details: { certFile, keyFile } });
  }
}
