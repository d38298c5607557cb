// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Opens a TLS connection to a machine's Talos API, with or without the cluster's credentials.
 *
 * A configured machine presents a certificate of its cluster's CA and requires a client
 * certificate. In maintenance mode it is self-signed and requires none, and the tunnel
 * authenticates the machine. The mode is detected for each connection, because events can be stale
 * or lost.
 *
 * @module
 */

import { CodedError } from "../lib/base/errors.ts";
import type { ByteStream } from "../lib/rpc/stream/stream.ts";
import { wrapTlsClient } from "../lib/rpc/stream/tls.ts";
import { TALOS_API_PORT, type TalosCredentials, type TalosTarget } from "./target.ts";
import { findValidityError } from "./certificate_validity.ts";

/** Opens streams to addresses inside the tunnel. */
export interface TunnelDialer {
  dial(address: string, port: number, options: { signal?: AbortSignal }): Promise<ByteStream>;
}

/** A connection with a machine. */
export interface MachineConnection {
  readonly stream: ByteStream;
  /** The machine's certificate was verified with the cluster's CA. */
  readonly isAuthenticated: boolean;
}

/** The OpenSSL error codes for a certificate from an unknown CA, or outside of its validity. */
const UNTRUSTED_CODES: ReadonlySet<unknown> = new Set([
  "CERT_HAS_EXPIRED",
  "CERT_NOT_YET_VALID",
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "UNABLE_TO_GET_ISSUER_CERT",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
]);

/**
 * Connects with the cluster's credentials, or without them if the machine is in maintenance mode.
 */
export async function dialMachine(
  { address, credentials }: TalosTarget,
  net: TunnelDialer,
  signal: AbortSignal,
): Promise<MachineConnection> {
  const dial = () => net.dial(address, TALOS_API_PORT, { signal });
  let refusal: unknown;
  if (credentials !== undefined) {
    try {
      const stream = await authenticate(await dial(), address, credentials);
      return { stream, isAuthenticated: true };
    } catch (error) {
      if (!isUntrustedError(error)) throw error;
      refusal = error;
    }
  }
  const stream = await wrapTlsClient(await dial(), { insecure: true, alpn: ["h2"] });
  const outdated = credentials &&
    findValidityError(stream.peerCertificate, credentials.ca, Date.now());
  if (outdated !== undefined) {
    stream.close();
    throw outdated;
  }
  return { stream: new FirstReadCheckStream(stream, refusal), isAuthenticated: false };
}

function authenticate(
  stream: ByteStream,
  address: string,
  { ca, crt, key }: TalosCredentials,
): Promise<ByteStream> {
  const credentials = { ca, cert: crt, key: key.reveal() };
  return wrapTlsClient(stream, { ...credentials, verifyAddress: address, alpn: ["h2"] });
}

function isUntrustedError(error: unknown): boolean {
  const cause = error instanceof Error ? error.cause : undefined;
  return cause instanceof Error && "code" in cause && UNTRUSTED_CODES.has(cause.code);
}

/**
 * A stream that reports an authentication error if it closes before its first byte. A machine that
 * requires a client certificate rejects the connection only after the handshake, so an early close
 * means that it is not in maintenance mode.
 */
class FirstReadCheckStream implements ByteStream {
  readonly #stream: ByteStream;
  #refusal: unknown;
  #hasAnswered = false;

  constructor(stream: ByteStream, refusal: unknown) {
    this.#stream = stream;
    this.#refusal = refusal;
  }

  read(buffer: Uint8Array): Promise<number | null> {
    return this.#hasAnswered ? this.#stream.read(buffer) : this.#readFirst(buffer);
  }

  async #readFirst(buffer: Uint8Array): Promise<number> {
    const count = await this.#stream.read(buffer).catch((error) => {
      throw refused(this.#refusal ?? error);
    });
    if (count === null) throw refused(this.#refusal);
    this.#hasAnswered = true;
    // Release the error, whose stack keeps the refused connection in memory.
    this.#refusal = undefined;
    return count;
  }

  write(data: Uint8Array): Promise<number> {
    return this.#stream.write(data);
  }

  closeWrite(): Promise<void> {
    return this.#stream.closeWrite();
  }

  close(): void {
    this.#stream.close();
  }
}

function refused(cause: unknown): CodedError {
  const text = "The machine runs in a cluster whose credentials this server does not have";
  return new CodedError("unauthenticated", text, { cause });
}
