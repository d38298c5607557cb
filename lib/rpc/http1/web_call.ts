// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Serves one gRPC-web call or gateway request over HTTP/1.1. The request is streamed to the call and
 * the response is chunked. The same limits apply as for HTTP/2.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import type { CallSession } from "../grpc/call_stream.ts";
import type { WebCarrier } from "../grpc/web.ts";
import type { BufferAccount } from "../http2/buffer_account.ts";
import type { FrameReader } from "../http2/frame_reader.ts";
import { Http2Code } from "../http2/frames.ts";
import type { StreamEvents } from "../http2/h2_stream.ts";
import { type HeaderBlock, Known } from "../http2/hpack_decoder.ts";
import type { Limits } from "../http2/limits.ts";
import type { ByteStream } from "../stream/stream.ts";
import { peerTimeout } from "../stream/timers.ts";
import { markReplyEnd, yieldIfBusy } from "../stream/fair_scheduling.ts";
import { writeAll } from "../stream/write_all.ts";
import { readBody } from "./body.ts";
import { findField, formatHead, hasToken, malformed, type RequestHead } from "./head.ts";
import { REASONS } from "./routes.ts";

/** The server's side of the calls of one connection. */
export interface WebCalls {
  readonly limits: Limits;
  readonly account: BufferAccount;
  /** Whether a request is served by `begin`, and not by a route. */
  takes(head: RequestHead): boolean;
  begin(carrier: WebCarrier, block: HeaderBlock): void;
  /** Called after an internal error, which closes the connection. */
  onFault(error: unknown): void;
}

/**
 * Serves a call, and rejects if the connection fails. If the connection is reusable, resolves to the
 * time at which the reply ended.
 */
export async function serveWebCall(
  stream: ByteStream,
  reader: FrameReader,
  head: RequestHead,
  calls: WebCalls,
): Promise<number | undefined> {
  const { limits } = calls;
  if (hasToken(head.fields, "expect", "100-continue")) {
    await writeAll(stream, formatHead("HTTP/1.1 100 Continue", []));
  }
  const reply = new ChunkedReply(stream, head.keepAlive, calls);
  const { session } = reply;
  const closeAfter = (ms: number) => peerTimeout(ms, () => stream.close());
  let timer = closeAfter(limits.requestStallMs);
  try {
    session.protect(() => calls.begin(reply, blockOf(head)));
    let size = 0;
    // Read the body even for a rejected call: a browser reads no reply until it has sent
    // everything.
    for await (const part of readBody(reader, head.framing)) {
      timer.clear();
      timer = closeAfter(limits.requestStallMs);
      size += part.length;
      if (size > 2 * limits.maxMessageBytes) {
        throw malformed("its body is more than twice the gRPC message size limit");
      }
      session.protect(() => reply.events.onData(part, 0, part.length, false));
      // The body of an ordinary call is one part.
      if (size > part.length) await yieldIfBusy();
    }
    timer.clear();
    session.protect(() => reply.events.onData(new Uint8Array(0), 0, 0, true));
    // Only a read detects that the client has disconnected. Any data is the next request.
    const next = reader.unreadBytes > 0 ? Promise.resolve(0) : reader.read().catch(() => null);
    await Promise.race([
      reply.ended,
      next.then((count) => count === null ? undefined : reply.ended),
    ]);
    if (!head.keepAlive) stream.close();
    timer = closeAfter(limits.writeStallMs);
    const repliedMs = markReplyEnd();
    return await next !== null && head.keepAlive ? repliedMs : undefined;
  } finally {
    timer.clear();
    reply.cancel();
  }
}

function blockOf({ method, target, fields }: RequestHead): HeaderBlock {
  const known: (string | undefined)[] = [];
  known[Known.Method] = method;
  known[Known.Path] = target;
  known[Known.Timeout] = findField(fields, "grpc-timeout");
  known[Known.Encoding] = findField(fields, "grpc-encoding");
  known[Known.AcceptEncoding] = findField(fields, "grpc-accept-encoding");
  return { fields: [...fields], known, malformed: false, oversize: false };
}

/** A reply is chunked only on a keep-alive connection, because HTTP/1.0 has no chunked encoding. */
class ChunkedReply implements WebCarrier {
  events: StreamEvents = { onHeaders: () => {}, onData: () => {}, onReset: () => {} };
  readonly session: CallSession;
  readonly #stream: ByteStream;
  readonly #keepAlive: boolean;
  readonly #end = Promise.withResolvers<void>();
  /** Settles when all is written, or nothing more will be. */
  readonly ended = this.#end.promise;
  readonly #queue: Uint8Array[] = [];
  #unsentBytes = 0;
  #writing: Promise<void> | undefined;
  #isOver = false;

  constructor(stream: ByteStream, keepAlive: boolean, { limits, account, onFault }: WebCalls) {
    this.#stream = stream;
    this.#keepAlive = keepAlive;
    const protect = (work: () => void): void => {
      try {
        work();
      } catch (error) {
        onFault(error);
        stream.close();
        this.cancel();
      }
    };
    this.session = { limits, account, lastReadMs: performance.now(), protect };
  }

  sendHeaders(_: unknown, fields: readonly string[] = []): void {
    const framing = this.#keepAlive ? ["transfer-encoding", "chunked"] : ["connection", "close"];
    const firstLine = `HTTP/1.1 ${fields[1]} ${REASONS[Number(fields[1])] ?? ""}`;
    this.#put([formatHead(firstLine, [...fields.slice(2), ...framing])]);
  }

  send(flag: number, bytes: Uint8Array, end = false): void {
    this.sendParts(flag, [bytes], bytes.length);
    if (!end) return;
    this.#put([this.#mark("0\r\n\r\n")]);
    this.#isOver = true;
  }

  sendParts(flag: number, parts: readonly Uint8Array[], size: number): void {
    const prefix = Uint8Array.from(
      flag < 0 ? [] : [flag, size >>> 24, size >>> 16, size >>> 8, size],
    );
    // An empty chunk would end the body.
    if (prefix.length + size === 0) return;
    const length = (prefix.length + size).toString(16);
    this.#put([this.#mark(`${length}\r\n`), prefix, ...parts, this.#mark("\r\n")]);
  }

  ready(): Promise<void> | undefined {
    return this.#unsentBytes > this.session.limits.writeHighWaterBytes ? this.#writing : undefined;
  }

  /** Does nothing: HTTP/1.1 has no flow control other than that of TCP. */
  consume(): void {}

  /** Ends a call that still runs. */
  cancel(): void {
    this.#end.resolve();
    if (this.#isOver) return;
    this.#isOver = true;
    this.session.protect(() => this.events.onReset(Http2Code.Cancel));
  }

  #mark(text: string): Uint8Array {
    return Buffer.from(this.#keepAlive ? text : "");
  }

  #put(parts: readonly Uint8Array[]): void {
    if (this.#isOver) return;
    for (const part of parts) {
      this.#queue.push(part);
      this.#noteUnsent(part.length);
    }
    // Defer the write, so that the head, message and status of a short call are sent together.
    this.#writing ??= Promise.resolve().then(() => this.#write());
  }

  #noteUnsent(bytes: number): void {
    this.#unsentBytes += bytes;
    this.session.account.noteUnsent(bytes);
  }

  async #write(): Promise<void> {
    const { writeStallMs, writeHighWaterBytes } = this.session.limits;
    try {
      while (this.#queue.length > 0) {
        const bytes = Buffer.concat(this.#queue.splice(0));
        for (let at = 0; at < bytes.length; at += writeHighWaterBytes) {
          const piece = bytes.subarray(at, at + writeHighWaterBytes);
          const timer = peerTimeout(writeStallMs, () => this.#stream.close());
          await writeAll(this.#stream, piece).finally(() => timer.clear());
          this.#noteUnsent(-piece.length);
          if (!this.#isOver || this.#unsentBytes > 0) await yieldIfBusy();
        }
      }
    } catch {
      // The peer disconnected, or read nothing for too long.
      this.#stream.close();
      this.cancel();
      this.#noteUnsent(-this.#unsentBytes);
    }
    this.#writing = undefined;
    if (this.#isOver) this.#end.resolve();
  }
}
