// SPDX-License-Identifier: AGPL-3.0-or-later

/** The client side of one gRPC call on an established HTTP/2 connection. @module */

import { CodedError, codeOf, type ErrorCode } from "../../base/errors.ts";
import type { BeginSpan, CallSpan } from "./call_tracing.ts";
import { compress, decompress } from "./compression.ts";
import { Http2Code } from "../http2/frames.ts";
import type { H2Stream, StreamEvents } from "../http2/h2_stream.ts";
import { type HeaderBlock, Known } from "../http2/hpack_decoder.ts";
import type { HeaderTemplate } from "../http2/hpack_encoder.ts";
import { MessageReader, type MessageTarget } from "./message_reader.ts";
import { encodeMetadata, Metadata, type MetadataInit } from "./metadata.ts";
import type { Session } from "../http2/session.ts";
import {
  Code,
  decodeStatusMessage,
  errorCodeOfStatus,
  statusOfErrorCode,
  statusOfHttp,
  statusOfReset,
} from "./status.ts";
import type { RoundTrip } from "../../base/round_trip.ts";
import { CallDeadline } from "./call_deadline.ts";
import { formatTimeout } from "./timeouts.ts";

/** Options of one call. */
export interface CallOptions {
  /** Cancels the call. */
  readonly signal?: AbortSignal;
  /** The timeout of the whole call, including dialing. There is no timeout when absent. */
  readonly timeoutMs?: number;
  readonly metadata?: MetadataInit;
  /** Sends the messages compressed with gzip. */
  readonly compress?: boolean;
  /** Waits for a target that cannot be reached instead of failing at once. */
  readonly waitForReady?: boolean;
  /** Called with the headers of the reply. */
  readonly onHeaders?: (headers: Metadata) => void;
  /** Called with the trailers of the reply. */
  readonly onTrailers?: (trailers: Metadata) => void;
}

/** The callbacks of a {@linkcode ClientCall}. */
export interface CallEvents {
  onMessage(message: Uint8Array): void;
  /** Is offered each message before it is decompressed. If true, `onMessage` is not called. */
  defer?(bytes: Uint8Array, compressed: boolean): boolean;
  /** The call is over; `error` is absent when the status is OK. */
  onEnd(error: CodedError | undefined): void;
  /** Called if the peer did not process the call. Returns true if the call is being retried. */
  onUnprocessed?(): boolean;
}

/** The options that all calls of a channel share. */
export interface CallChannel {
  /** Starts a tracing span for each call. Calls are not traced when absent. */
  readonly beginSpan?: BeginSpan | undefined;
  /** With it, deadlines follow the round-trip time, and count only listening time. */
  readonly roundTrip?: RoundTrip | undefined;
  /** Called with the headers of each reply. */
  readonly onReplyHeaders?: (headers: Metadata) => void;
}

/** One call, from dialing to its end. Manages the deadline, cancellation and HTTP/2 stream. */
export class ClientCall implements StreamEvents, MessageTarget {
  readonly #path: string;
  readonly #options: CallOptions;
  /** Sent when the stream opens; a channel replaces it with the signed metadata before that. */
  metadata: MetadataInit | undefined;
  readonly #channel: CallChannel;
  readonly #events: CallEvents;
  readonly #deadline: CallDeadline | undefined;
  readonly #span: CallSpan | undefined;
  /** The listener of the caller's signal, when there is one. */
  #onAbort: (() => void) | undefined;
  #stream: H2Stream | undefined;
  #reader: MessageReader | undefined;
  #encoding: string | undefined;
  #sawHeaders = false;
  #owedBytes = 0;
  #paused = false;
  /** Whether the call is over. */
  done = false;

  constructor(path: string, options: CallOptions, events: CallEvents, channel: CallChannel = {}) {
    const { beginSpan, roundTrip } = this.#channel = channel;
    this.#path = path;
    this.#options = options;
    this.metadata = options.metadata;
    this.#events = events;
    if (beginSpan !== undefined) {
      const [, service = "", method = ""] = path.split("/");
      this.#span = beginSpan(service, method);
    }
    const { timeoutMs, signal } = options;
    if (timeoutMs !== undefined) {
      this.#deadline = new CallDeadline(timeoutMs, roundTrip, () => {
        this.cancel("deadlineExceeded", this.#describeTimeout());
      });
    }
    if (signal === undefined) return;
    const onAbort = (): void => {
      this.cancel("cancelled", `Call of ${path} was cancelled`, signal.reason);
    };
    if (signal.aborted) onAbort();
    else {
      this.#onAbort = onAbort;
      signal.addEventListener("abort", onAbort);
    }
  }

  /** Opens the stream. Returns `false` if the session accepts no more streams. */
  open(session: Session, template: HeaderTemplate): boolean {
    const [metadata, compressed] = [this.metadata, this.#options.compress];
    let fields: string[] | undefined;
    if (this.#deadline !== undefined) {
      fields = ["grpc-timeout", formatTimeout(this.#deadline.leftMs)];
    }
    if (compressed) (fields ??= []).push("grpc-encoding", "gzip");
    if (metadata !== undefined) (fields ??= []).push(...encodeMetadata(metadata));
    this.#stream = session.open(this, template, fields);
    if (this.#deadline !== undefined) this.#deadline.isSent = this.#stream !== undefined;
    return this.#stream !== undefined;
  }

  /** Sends a message; the promise settles when there is room for the next one. */
  send(message: Uint8Array, end: boolean, compressed = true): Promise<void> | undefined {
    if (this.done || this.#stream === undefined) return undefined;
    if (this.#options.compress && compressed) this.#stream.send(1, compress(message), end);
    else this.#stream.send(0, message, end);
    return this.#stream.ready();
  }

  /** Half-closes the stream: no more messages follow. */
  sendEnd(): void {
    this.#stream?.sendEnd();
  }

  /** Ends the call with an error and tells the peer. */
  cancel(
    code: ErrorCode,
    text: string,
    cause?: unknown,
  ): void {
    if (this.done) return;
    this.#stream?.reset(Http2Code.Cancel);
    this.fail(new CodedError(code, text, cause === undefined ? {} : { cause }));
  }

  /** Ends the call with an error. */
  fail(error: CodedError | undefined): void {
    if (this.done) return;
    this.done = true;
    this.#deadline?.end(this.#sawHeaders);
    if (this.#onAbort !== undefined) {
      this.#options.signal?.removeEventListener("abort", this.#onAbort);
    }
    this.#reader?.release();
    this.#span?.end(error === undefined ? Code.Ok : statusOfErrorCode(error.code));
    this.#events.onEnd(error);
  }

  /** Stops returning flow-control credit, because received messages are still unread. */
  pause(): void {
    this.#paused = true;
  }

  /** Resumes returning flow-control credit. */
  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    this.#stream?.consume(this.#owedBytes);
    this.#owedBytes = 0;
  }

  onHeaders(block: HeaderBlock, endStream: boolean): void {
    if (this.done) return;
    const { known } = block;
    const status = known[Known.Status];
    if (!this.#sawHeaders) {
      if (status === undefined) return this.#broken("the reply has no gRPC status");
      // Ignore informational (1xx) responses.
      if (status.startsWith("1") && !endStream) return;
      this.#sawHeaders = true;
      const isGrpc = known[Known.ContentType]?.startsWith("application/grpc") ?? false;
      if (known[Known.GrpcStatus] === undefined && (status !== "200" || !isGrpc)) {
        return this.#httpReply(status, known[Known.ContentType]);
      }
      this.#channel.onReplyHeaders?.(new Metadata(block.fields));
      this.#encoding = known[Known.Encoding];
      if (!endStream) return this.#options.onHeaders?.(new Metadata(block.fields));
    } else if (!endStream) return this.#broken("the reply has a second header block");
    this.#onStatus(block);
  }

  onData(buffer: Uint8Array, start: number, end: number, endStream: boolean): void {
    const stream = this.#stream;
    if (this.done || stream === undefined) return;
    if (!this.#sawHeaders) return this.#broken("the reply has no headers");
    const reader = this.#reader ??= new MessageReader(stream.session);
    const fault = reader.feed(buffer, start, end, this);
    // Drop the reader between messages to save memory: there can be very many idle watches.
    if (!reader.isPartial) this.#reader = undefined;
    if (this.#paused) this.#owedBytes += end - start;
    else stream.consume(end - start);
    if (fault !== undefined) {
      this.cancel(
        fault.code === Code.ResourceExhausted ? "resourceExhausted" : "internal",
        fault.message,
      );
    } else if (endStream) this.#broken("the reply ended without a gRPC status");
  }

  onReset(code: number, error?: unknown): void {
    if (this.done) return;
    if (code === Http2Code.RefusedStream && this.#events.onUnprocessed?.() === true) {
      this.#stream = undefined;
      return;
    }
    if (error !== undefined) {
      const text = `Call of ${this.#path} lost its connection`;
      return this.fail(new CodedError("unavailable", text, { cause: error }));
    }
    if (this.#deadline !== undefined && performance.now() >= this.#deadline.fixedEndMs) {
      // The peer's timer for the same deadline fired first.
      return this.fail(new CodedError("deadlineExceeded", this.#describeTimeout()));
    }
    const status = errorCodeOfStatus(statusOfReset(code));
    this.fail(new CodedError(status, `Call of ${this.#path} was reset with HTTP/2 code ${code}`));
  }

  onMessage(bytes: Uint8Array, compressed: boolean): void {
    if (this.done || this.#stream === undefined) return;
    if (this.#events.defer?.(bytes, compressed)) return;
    const message = compressed ? this.decompress(bytes) : bytes;
    if (message instanceof CodedError) this.cancel(message.code, message.message, message.cause);
    else this.#events.onMessage(message);
  }

  /** The size limit of a reply. */
  get maxMessageBytes(): number {
    return this.#stream?.session.limits.maxMessageBytes ?? 0;
  }

  /** Whether the peer has announced that it compresses replies with gzip. */
  get isGzip(): boolean {
    return this.#encoding === "gzip";
  }

  /** Decompresses a reply, or returns the error that must end the call. */
  decompress(bytes: Uint8Array): Uint8Array | CodedError {
    try {
      return decompress(bytes, this.#encoding, this.maxMessageBytes);
    } catch (cause) {
      const code = codeOf(cause) === "resourceExhausted" ? "resourceExhausted" : "internal";
      return new CodedError(code, "Cannot read a compressed gRPC reply", { cause });
    }
  }

  #onStatus(block: HeaderBlock): void {
    const text = block.known[Known.GrpcStatus];
    const trailers = new Metadata(block.fields);
    this.#options.onTrailers?.(trailers);
    if (text === "0") return this.fail(undefined);
    if (text === undefined || !/^[0-9]+$/.test(text)) {
      return this.#broken("the reply ended without a gRPC status");
    }
    const message = decodeStatusMessage(block.known[Known.GrpcMessage] ?? "");
    this.fail(
      new CodedError(errorCodeOfStatus(Number(text)), message, {
        details: { path: this.#path, status: Number(text), trailers },
      }),
    );
  }

  #httpReply(status: string, contentType: string | undefined): void {
    const code = errorCodeOfStatus(statusOfHttp(Number(status)));
    this.#stream?.reset(Http2Code.Cancel);
    const text = `Call of ${this.#path} was answered by HTTP status ${status} and content type ` +
      `"${contentType ?? ""}"`;
    this.fail(new CodedError(code, text));
  }

  #describeTimeout(): string {
    return `Call of ${this.#path} took longer than ${this.#deadline?.limitMs} ms`;
  }

  #broken(what: string): void {
    this.cancel("internal", `Call of ${this.#path} failed: ${what}`);
  }
}
