// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Forwards an HTTP/1.1 request without a body over HTTP/2, and its response back to the client.
 *
 * A stream's flow-control credit is returned only after the client has taken the data. A slow client
 * therefore holds at most one window, and does not delay the other streams of the connection.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { STATUS_CODES } from "node:http";
import { setImmediate } from "node:timers";
import type { Timer } from "../../../lib/base/timers.ts";
import {
  checkFields,
  findField,
  formatHead,
  type RequestHead,
} from "../../../lib/rpc/http1/head.ts";
import { DEFAULT_FRAME_BYTES, Http2Code } from "../../../lib/rpc/http2/frames.ts";
import type { H2Stream, StreamEvents } from "../../../lib/rpc/http2/h2_stream.ts";
import { type HeaderBlock, Known } from "../../../lib/rpc/http2/hpack_decoder.ts";
import { encodedBound } from "../../../lib/rpc/http2/hpack_encoder.ts";
import type { Session } from "../../../lib/rpc/http2/session.ts";
import { releaseBuffer, takeBuffer } from "../../../lib/rpc/stream/buffers.ts";
import type { ByteStream } from "../../../lib/rpc/stream/stream.ts";
import { fineTimers } from "../../../lib/rpc/stream/timers.ts";
import { writeAll } from "../../../lib/rpc/stream/write_all.ts";
import type { ProxyClient } from "./clients.ts";

/**
 * How a request ended. After `unanswered` nothing was sent to the client, so it can be repeated.
 * After `aborted` the client's connection must be closed.
 */
export type Outcome = "complete" | "unanswered" | "aborted";

const GET = { fields: [":method", "GET", ":scheme", "https"] };
const NOTHING = new Uint8Array();

/** How long the head of a watch waits for a body that may not come for hours. */
const HEAD_DELAY_MS = 10;

/**
 * Converts the headers of a GET request, which must have no hop-by-hop headers. Returns `undefined`
 * if they need more than one frame: a server may answer those by closing the whole connection.
 */
export function http2Fields(
  { target }: RequestHead,
  fields: readonly string[],
): string[] | undefined {
  checkFields(fields);
  const host = findField(fields, "host");
  if (host === undefined) return undefined;
  const converted = [":authority", host, ":path", target];
  for (let at = 0; at < fields.length; at += 2) {
    if (fields[at] !== "host") converted.push(fields[at] ?? "", fields[at + 1] ?? "");
  }
  return encodedBound(converted) < DEFAULT_FRAME_BYTES - 64 ? converted : undefined;
}

/** Sends a GET request with the headers from {@linkcode http2Fields}, and forwards the response. */
export function relay(
  client: ProxyClient<unknown>,
  session: Session,
  fields: readonly string[],
): Promise<Outcome> {
  if (client.isEnded) return Promise.resolve("aborted");
  return new Promise((resolve) => {
    const response = new ResponseRelay(client.peer.stream, (outcome) => {
      client.cancel = undefined;
      resolve(outcome);
    });
    client.cancel = () => response.end("aborted");
    response.open(session, fields);
    // A watch may be idle for hours, so only the client connection shows that the client left.
    void client.peer.hasMore().then((hasMore) => hasMore || response.end("aborted"));
  });
}

/** Writes the response of one stream as HTTP/1.1. All frames from one read share one write. */
class ResponseRelay implements StreamEvents {
  readonly #client: ByteStream;
  #onEnd: ((outcome: Outcome) => void) | undefined;
  #stream: H2Stream | undefined;
  /** The unsent head. It is `undefined` until it has arrived. */
  #head: Uint8Array | undefined;
  /** The unsent body bytes are the first `#size` bytes of this pooled buffer. */
  #body: Uint8Array = NOTHING;
  #size = 0;
  #headTimer: Timer | undefined;
  #isChunked = false;
  #isWriting = false;
  /** How the response ends, once the unsent bytes are written. */
  #outcome: Outcome | undefined;

  constructor(client: ByteStream, onEnd: (outcome: Outcome) => void) {
    this.#client = client;
    this.#onEnd = onEnd;
  }

  open(session: Session, fields: readonly string[]): void {
    // On a busy connection, the requests of one tick share a TLS record and a packet.
    if (session.streams.size > 0) {
      session.outbox.cork();
      setImmediate(() => session.outbox.uncork());
    }
    this.#stream = session.open(this, GET, fields, true);
    if (this.#stream === undefined) this.end("unanswered");
  }

  /** Ends the request now. Later calls have no effect. */
  end(outcome: Outcome): void {
    this.#headTimer?.clear();
    this.#stream?.reset(Http2Code.Cancel);
    this.#onEnd?.(outcome);
    this.#onEnd = undefined;
  }

  onHeaders({ known, fields }: HeaderBlock, endStream: boolean): void {
    // Trailers are dropped.
    if (this.#head !== undefined) return this.onData(NOTHING, 0, 0, endStream);
    const status = known[Known.Status] ?? "";
    if (/^1\d\d$/.test(status) && !endStream) return;
    const length = status === "204" || status === "304" ? "0" : known[Known.ContentLength];
    const isValid = /^[2-9]\d\d$/.test(status) && /^\d{1,15}$/.test(length ?? "0");
    if (!isValid || endStream && Number(length) > 0) return this.end("unanswered");
    this.#isChunked = length === undefined;
    if (this.#isChunked) fields.push("transfer-encoding", "chunked");
    // The session resets a stream with another length, which would desynchronize the client.
    else if (this.#stream !== undefined) this.#stream.expectedBytes = Number(length);
    try {
      this.#head = formatHead(`HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}`, fields);
    } catch {
      return this.end("unanswered");
    }
    // The body usually follows at once, and shares a write with the head.
    if (endStream) this.onData(NOTHING, 0, 0, endStream);
    else if (this.#isChunked) {
      this.#headTimer = fineTimers.after(HEAD_DELAY_MS, () => this.#write());
    }
  }

  onData(buffer: Uint8Array, start: number, end: number, endStream: boolean): void {
    if (this.#head === undefined) return this.end("unanswered");
    const size = this.#size + end - start;
    if (size > this.#body.length) {
      const larger = takeBuffer(2 * size);
      larger.set(this.#body.subarray(0, this.#size));
      this.#release();
      this.#body = larger;
    }
    this.#body.set(buffer.subarray(start, end), this.#size);
    this.#size = size;
    if (endStream) this.#outcome = "complete";
    if (!this.#isWriting) void this.#write();
  }

  onReset(): void {
    if (this.#head === undefined) return this.end("unanswered");
    this.#outcome ??= "aborted";
    if (!this.#isWriting) void this.#write();
  }

  async #write(): Promise<void> {
    this.#headTimer?.clear();
    this.#isWriting = true;
    try {
      // Let the session handle the other frames of this read first.
      await undefined;
      while (this.#onEnd !== undefined) {
        const [size, outcome] = [this.#size, this.#outcome];
        await writeAll(this.#client, this.#takeUnsent());
        if (outcome !== undefined) return this.end(outcome);
        this.#stream?.consume(size);
        if (this.#size === 0 && this.#outcome === undefined) return;
      }
    } catch {
      this.end("aborted");
    } finally {
      this.#isWriting = false;
    }
  }

  #takeUnsent(): Uint8Array {
    const head = this.#head ?? NOTHING;
    const isChunk = this.#isChunked && this.#size > 0;
    const before = isChunk ? `${this.#size.toString(16)}\r\n` : "";
    const after = (isChunk ? "\r\n" : "") +
      (this.#isChunked && this.#outcome === "complete" ? "0\r\n\r\n" : "");
    const bodyAt = head.length + before.length;
    const bytes = Buffer.allocUnsafe(bodyAt + this.#size + after.length);
    bytes.set(head);
    bytes.write(before, head.length);
    bytes.set(this.#body.subarray(0, this.#size), bodyAt);
    bytes.write(after, bodyAt + this.#size);
    this.#release();
    this.#head = this.#body = NOTHING;
    this.#size = 0;
    return bytes;
  }

  #release(): void {
    if (this.#body.length > 0) releaseBuffer(this.#body);
  }
}
