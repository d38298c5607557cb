// SPDX-License-Identifier: AGPL-3.0-or-later

/** The connection options of a gRPC client channel. @module */

import type { Logger } from "../base/log.ts";
import type { CallChannel } from "./grpc/client_call.ts";
import type { Metadata } from "./grpc/metadata.ts";
import type { Limits } from "./http2/limits.ts";
import type { ByteStream } from "./stream/stream.ts";

/** Options of `createChannel`. */
export interface ChannelOptions extends CallChannel {
  /** Makes a connection to the target. */
  readonly dial: (signal: AbortSignal) => Promise<ByteStream>;
  /** The `:authority` of the target, for example `10.0.0.1:50000`. */
  readonly authority: string;
  /** The `:scheme` header: `https` if the stream is encrypted. It does not enable TLS. */
  readonly scheme?: "http" | "https";
  /**
   * Probes a connection that has open calls after this much silence; never when absent. The
   * interval doubles when the peer reports too many PINGs.
   */
  readonly keepaliveMs?: number;
  /**
   * A cheap call to send as the keepalive probe instead of a PING. Many servers close a connection
   * that sends more than one PING in five minutes. Any response counts, even an error.
   */
  readonly probe?: { readonly path: string; readonly request: Uint8Array };
  /**
   * Closes the connection when the probe call has not ended within this time, in milliseconds. Without
   * it any frame counts as an answer, even one from a proxy whose backend hangs. With it, a unary
   * call that times out is also followed by a probe.
   */
  readonly probeTimeoutMs?: number;
  /** Postpones a probe beyond `keepaliveMs` while this returns false. */
  readonly isProbeDue?: ((silentMs: number) => boolean) | undefined;
  /**
   * Sends calls as soon as TLS has agreed on HTTP/2, which saves the round trip for the peer's
   * settings. A peer that fails after the handshake then fails the calls, and not the dial.
   */
  readonly trustsAlpn?: boolean;
  readonly limits?: Partial<Limits>;
  readonly userAgent?: string;
  readonly log?: Logger;
  /** The timeout for dialing and the initial HTTP/2 exchange, in milliseconds. */
  readonly dialTimeoutMs?: number;
  /** The initial and the maximum delay between failed dials, in milliseconds. */
  readonly backoff?: { readonly initialMs: number; readonly maximumMs: number };
  /** Returns the metadata to send, for example the call's metadata with a signature added. */
  readonly sign?: ((path: string, metadata: Metadata) => Metadata | Promise<Metadata>) | undefined;
}
