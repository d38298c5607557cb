// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * HTTP/1.1 on a byte stream, as much of it as clients of the Kubernetes API need.
 *
 * @module
 */

import { gzipSync } from "node:zlib";
import type { ByteStream } from "../../lib/rpc/stream/stream.ts";
import { writeAll } from "../../lib/rpc/stream/write_all.ts";

/** A request with its whole body. */
export interface HttpRequest {
  readonly method: string;
  /** Path and query as requested. */
  readonly target: string;
  /** Headers by lower-case name. The values of a repeated header are joined with newlines. */
  readonly headers: ReadonlyMap<string, string>;
  readonly body: string;
}

/** A reply: one text, or a stream of texts that is sent in chunks. */
export interface HttpReply {
  readonly status: number;
  readonly contentType: string;
  readonly body: string | ReadableStream<string>;
  /** The client accepts gzip. */
  readonly mayCompress?: boolean;
  /** Ends a stream after this time. */
  readonly endsAfterMs?: number;
}

/** The reply that hands the connection to another protocol. */
export interface HttpUpgrade {
  readonly headers: Readonly<Record<string, string>>;
  speak(stream: ByteStream): Promise<void>;
}

/** Answers requests of one connection. */
export type HttpHandler = (request: HttpRequest) => HttpReply | HttpUpgrade;

/** The size limits of a request's head and body, in bytes. */
const MAX_HEAD = 16 * 1024;
const MAX_BODY = 1 << 20;

/** As in the real API server, only a longer reply is compressed. */
const MIN_COMPRESSED = 128 * 1024;

const REASONS: Readonly<Record<number, string>> = {
  200: "OK",
  201: "Created",
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  409: "Conflict",
  413: "Content Too Large",
  422: "Unprocessable Entity",
  429: "Too Many Requests",
  500: "Internal Server Error",
};

/** Serves one connection until either side ends it. Never rejects. */
export async function serveHttp(
  stream: ByteStream,
  handler: HttpHandler,
  nowMs: () => number = Date.now,
): Promise<void> {
  const reader = new Reader(stream);
  try {
    for (;;) {
      const request = await readRequest(reader);
      if (request === undefined) return;
      if (typeof request === "number") {
        await writeReply(
          stream,
          {
            status: request,
            contentType: "text/plain",
            body: REASONS[request] ?? "",
          },
          nowMs(),
          false,
        );
        return;
      }
      const isLast = request.headers.get("connection")?.toLowerCase() === "close";
      const reply = handler(request);
      if ("speak" in reply) return await upgrade(stream, reply);
      await writeReply(stream, reply, nowMs(), !isLast, request.method === "HEAD");
      if (isLast) return;
    }
  } catch {
    // The client disconnected mid-request, so no error can be sent.
  } finally {
    stream.close();
  }
}

async function upgrade(stream: ByteStream, { headers, speak }: HttpUpgrade): Promise<void> {
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`).join("");
  const head = `HTTP/1.1 101 Switching Protocols\r\nconnection: Upgrade\r\n${lines}\r\n`;
  await writeAll(stream, new TextEncoder().encode(head));
  await speak(stream);
}

/** Buffers data that was read but not yet consumed. */
class Reader {
  readonly #stream: ByteStream;
  readonly #chunk = new Uint8Array(8192);
  #buffer = "";

  constructor(stream: ByteStream) {
    this.#stream = stream;
  }

  /** Reads through `mark` and returns the text before it; `undefined` at EOF or past `limit`. */
  async until(mark: string, limit: number): Promise<string | undefined> {
    for (;;) {
      const at = this.#buffer.indexOf(mark);
      if (at >= 0) {
        const text = this.#buffer.slice(0, at);
        this.#buffer = this.#buffer.slice(at + mark.length);
        return text;
      }
      if (this.#buffer.length > limit || !await this.#fill()) return undefined;
    }
  }

  /** Reads exactly `length` bytes, as one character per byte. */
  async take(length: number): Promise<string | undefined> {
    while (this.#buffer.length < length) if (!await this.#fill()) return undefined;
    const text = this.#buffer.slice(0, length);
    this.#buffer = this.#buffer.slice(length);
    return text;
  }

  async #fill(): Promise<boolean> {
    const count = await this.#stream.read(this.#chunk);
    if (count === null) return false;
    let text = "";
    for (const byte of this.#chunk.subarray(0, count)) text += String.fromCharCode(byte);
    this.#buffer += text;
    return true;
  }
}

/** Returns the next request, an error status for a malformed one, or `undefined` at EOF. */
async function readRequest(reader: Reader): Promise<HttpRequest | number | undefined> {
  const head = await reader.until("\r\n\r\n", MAX_HEAD);
  if (head === undefined) return undefined;
  const [first = "", ...lines] = head.split("\r\n");
  const match = /^([A-Z]+) (\/[!-~]*) HTTP\/1\.1$/.exec(first);
  if (match === null) return 400;
  const headers = new Map<string, string>();
  for (const line of lines) {
    const colon = line.indexOf(":");
    if (colon <= 0) return 400;
    const name = line.slice(0, colon).toLowerCase();
    const value = line.slice(colon + 1).trim();
    headers.set(name, headers.has(name) ? `${headers.get(name)}\n${value}` : value);
  }
  const body = await readBody(reader, headers);
  if (typeof body !== "string") return body;
  return { method: match[1] ?? "", target: match[2] ?? "/", headers, body };
}

async function readBody(
  reader: Reader,
  headers: ReadonlyMap<string, string>,
): Promise<string | number> {
  if (headers.get("transfer-encoding")?.toLowerCase() !== "chunked") {
    const length = Number(headers.get("content-length") ?? "0");
    if (!Number.isSafeInteger(length) || length < 0) return 400;
    if (length > MAX_BODY) return 413;
    return asUtf8(await reader.take(length)) ?? 400;
  }
  let bytes = "";
  for (;;) {
    const size = parseInt(await reader.until("\r\n", 64) ?? "", 16);
    if (!Number.isSafeInteger(size) || size < 0) return 400;
    if (bytes.length + size > MAX_BODY) return 413;
    const chunk = await reader.take(size + 2);
    if (chunk === undefined) return 400;
    if (size === 0) return asUtf8(bytes) ?? 400;
    bytes += chunk.slice(0, size);
  }
}

function asUtf8(bytes: string | undefined): string | undefined {
  if (bytes === undefined) return undefined;
  return new TextDecoder().decode(Uint8Array.from(bytes, (char) => char.charCodeAt(0)));
}

async function writeReply(
  stream: ByteStream,
  { status, contentType, body, mayCompress, endsAfterMs }: HttpReply,
  nowMs: number,
  keepAlive: boolean,
  isHead = false,
): Promise<void> {
  const encoder = new TextEncoder();
  const head = (length: string): string =>
    `HTTP/1.1 ${status} ${REASONS[status] ?? "OK"}\r\ndate: ${
      new Date(nowMs).toUTCString()
    }\r\ncontent-type: ${contentType}\r\n${length}\r\n${
      keepAlive && typeof body === "string" ? "" : "connection: close\r\n"
    }\r\n`;
  if (typeof body === "string") {
    const isCompressed = mayCompress && body.length > MIN_COMPRESSED;
    const bytes = isCompressed ? gzipSync(body, { level: 1 }) : encoder.encode(body);
    const encoding = isCompressed ? "content-encoding: gzip\r\n" : "";
    await writeAll(stream, encoder.encode(head(`${encoding}content-length: ${bytes.length}`)));
    if (!isHead) await writeAll(stream, bytes);
    return;
  }
  await writeAll(stream, encoder.encode(head("transfer-encoding: chunked")));
  const texts = body.getReader();
  const gone = untilEnd(stream).then(() => texts.cancel());
  const timer = endsAfterMs && setTimeout(() => texts.cancel(), endsAfterMs);
  try {
    for (;;) {
      const { done, value } = await texts.read();
      if (done) return await writeAll(stream, encoder.encode("0\r\n\r\n"));
      const length = encoder.encode(value).length.toString(16);
      await writeAll(stream, encoder.encode(`${length}\r\n${value}\r\n`));
    }
  } finally {
    clearTimeout(timer);
    // Input was discarded during streaming, so the connection cannot be reused.
    stream.close();
    await texts.cancel();
    await gone;
  }
}

/** Discards input until the peer disconnects. */
async function untilEnd(stream: ByteStream): Promise<void> {
  const chunk = new Uint8Array(1024);
  try {
    while (await stream.read(chunk) !== null);
  } catch {
    // A read error also means that the peer has disconnected.
  }
}
