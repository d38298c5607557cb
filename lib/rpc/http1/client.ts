// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * An HTTP/1.1 client that sends requests sequentially over a byte stream.
 *
 * A response with an ambiguous length, or one that exceeds the size limit, closes the connection.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { gunzipSync } from "node:zlib";
import { CodedError } from "../../base/errors.ts";
import { FrameReader } from "../http2/frame_reader.ts";
import type { ByteStream } from "../stream/stream.ts";
import { writeAll } from "../stream/write_all.ts";
import { readBody } from "./body.ts";
import {
  findField,
  formatHead,
  malformed,
  parseReplyHead,
  readHead,
  type ReplyHead,
} from "./head.ts";

/** A request. */
export interface HttpRequest {
  readonly method: string;
  /** Path and query. */
  readonly target: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Further headers as alternating names and values, for headers that repeat. */
  readonly fields?: readonly string[];
  readonly body?: string;
}

/** The head of a reply. */
export interface HttpHead {
  readonly status: number;
  /** By lower-case name. */
  readonly headers: ReadonlyMap<string, string>;
}

/** A reply whose body is read as it comes. */
export interface HttpResponse extends HttpHead {
  /** The rest of the body; the connection is free for another request once it has ended. */
  readonly body: AsyncIterable<Uint8Array>;
}

/** One connection to a server. */
export interface HttpConnection {
  /** Whether another request may follow the last one. */
  readonly isReusable: boolean;
  /** Sends a request and reads the head of its reply. Throws a `CodedError` (`unavailable`). */
  send(request: HttpRequest): Promise<HttpResponse>;
  close(): void;
}

const MAX_HEAD_BYTES = 64 * 1024;
const MAX_HEADERS = 100;

/** Creates an HTTP/1.1 client connection on a stream. */
export function openHttpConnection(stream: ByteStream, host: string): HttpConnection {
  const reader = new FrameReader(stream);
  let isFree = true;
  async function* bodyOf({ framing, keepAlive }: ReplyHead): AsyncGenerator<Uint8Array> {
    try {
      // Copy each part, because callers may keep it.
      for await (const part of readBody(reader, framing)) yield new Uint8Array(part);
    } catch (error) {
      rethrowAsUnavailable(error);
    }
    isFree = keepAlive;
  }
  return {
    get isReusable() {
      return isFree;
    },
    send: async ({ method, target, headers = {}, fields = [], body }) => {
      isFree = false;
      const bytes = body === undefined ? undefined : new TextEncoder().encode(body);
      const length = bytes === undefined ? {} : { "content-length": String(bytes.length) };
      const sent = Object.entries({ host, ...headers, ...length }).flat().concat(fields);
      await writeAll(stream, formatHead(`${method} ${target} HTTP/1.1`, sent));
      if (bytes !== undefined) await writeAll(stream, bytes);
      const head = await readReplyHead(reader, method, "upgrade" in headers).catch(
        rethrowAsUnavailable,
      );
      const names = head.fields.filter((_, at) => at % 2 === 0);
      const received = new Map(names.map((name) => [name, findField(head.fields, name) ?? ""]));
      return { status: head.status, headers: received, body: bodyOf(head) };
    },
    close: () => stream.close(),
  };
}

/**
 * The whole body as text, decompressed if it is gzip. Throws `resourceExhausted` for one that is larger
 * than allowed.
 */
export async function readText({ body, headers }: HttpResponse, maxBytes: number): Promise<string> {
  if (headers.get("content-encoding") === "gzip") return await readGzipText(body, maxBytes);
  const decoder = new TextDecoder();
  let size = 0;
  let text = "";
  for await (const part of body) {
    size += part.length;
    if (size > maxBytes) throw tooLarge(maxBytes);
    text += decoder.decode(part, { stream: true });
  }
  return text + decoder.decode();
}

async function readGzipText(body: HttpResponse["body"], maxBytes: number): Promise<string> {
  const parts: Uint8Array[] = [];
  let size = 0;
  for await (const part of body) {
    size += part.length;
    if (size > maxBytes) throw tooLarge(maxBytes);
    parts.push(part);
  }
  try {
    return new TextDecoder().decode(
      gunzipSync(Buffer.concat(parts), { maxOutputLength: maxBytes }),
    );
  } catch (error) {
    if (error instanceof RangeError) throw tooLarge(maxBytes);
    throw new CodedError("unavailable", "The reply is no valid gzip data", { cause: error });
  }
}

function tooLarge(maxBytes: number): CodedError {
  return new CodedError("resourceExhausted", `The reply is larger than ${maxBytes} bytes`);
}

async function readReplyHead(
  reader: FrameReader,
  method: string,
  isUpgrade: boolean,
): Promise<ReplyHead> {
  for (;;) {
    const text = await readHead(reader, MAX_HEAD_BYTES);
    if (text === undefined) {
      throw new CodedError(
        "unavailable",
        "The server closed the connection before it had answered the HTTP request",
      );
    }
    const head = parseReplyHead(text, method);
    if (head.fields.length > 2 * MAX_HEADERS) throw malformed("it has too many headers");
    // The body of an accepted upgrade is all that the server sends in the new protocol.
    if (head.status === 101 && isUpgrade) return { ...head, framing: "close", keepAlive: false };
    if (head.status === 101) throw malformed("it switches protocols without an upgrade request");
    // Skip informational (1xx) responses.
    if (head.status >= 200) return head;
  }
}

/** Rethrows a malformed or oversized reply as `unavailable`: the server is at fault. */
function rethrowAsUnavailable(error: unknown): never {
  const isBroken = error instanceof CodedError &&
    ["invalidArgument", "resourceExhausted"].includes(error.code);
  throw isBroken ? new CodedError("unavailable", error.message) : error;
}
