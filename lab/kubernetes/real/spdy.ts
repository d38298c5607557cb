// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The server side of SPDY/3.1 as Kubernetes uses it towards kubelets: streams that the client opens,
 * without flow control or settings.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { constants, inflateRawSync } from "node:zlib";
import type { ByteStream } from "../../../lib/rpc/stream/stream.ts";
import { writeAll } from "../../../lib/rpc/stream/write_all.ts";

/** A stream that the client has opened. */
export interface SpdyStream {
  readonly headers: ReadonlyMap<string, string>;
  readonly input: ReadableStream<Uint8Array>;
  readonly write: (content: Uint8Array | string) => Promise<void>;
  readonly end: () => Promise<void>;
}

// The first word of a control frame: its top bit, version 3, and the type.
const SYN_STREAM = 0x8003_0001;
const SYN_REPLY = 0x8003_0002;
const RST_STREAM = 0x8003_0003;
const PING = 0x8003_0006;
const FIN = 1;

/** How far back compressed data may refer, in bytes. */
const WINDOW = 32_768;

/** The protocol's dictionary begins with these words, each after its length. */
const WORDS = "options head post put delete trace accept accept-charset accept-encoding " +
  "accept-language accept-ranges age allow authorization cache-control connection content-base " +
  "content-encoding content-language content-length content-location content-md5 content-range " +
  "content-type date etag expect expires from host if-match if-modified-since if-none-match " +
  "if-range if-unmodified-since last-modified location max-forwards pragma proxy-authenticate " +
  "proxy-authorization range referer retry-after server te trailer transfer-encoding upgrade " +
  "user-agent vary via warning www-authenticate method get status 200_OK version HTTP/1.1 url " +
  "public set-cookie keep-alive origin";

const TEXT = "100101201202205206300302303304305306307402405406407408409410411412413414415416417" +
  "502504505203 Non-Authoritative Information204 No Content301 Moved Permanently400 Bad Request" +
  "401 Unauthorized403 Forbidden404 Not Found500 Internal Server Error501 Not Implemented" +
  "503 Service UnavailableJan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec 00:00:00 Mon, Tue, " +
  "Wed, Thu, Fri, Sat, Sun, GMTchunked,text/html,image/png,image/jpg,image/gif,application/xml," +
  "application/xhtml+xml,text/plain,text/javascript,publicprivatemax-age=gzip,deflate,sdch" +
  "charset=utf-8charset=iso-8859-1,utf-,*,enq=0.";

/** Serves a connection until the client ends it; a handler that fails ends it too. */
export async function serveSpdy(
  connection: ByteStream,
  onStream: (stream: SpdyStream) => Promise<void>,
): Promise<void> {
  const inputs = new Map<number, ReadableStreamDefaultController<Uint8Array>>();
  const endInput = (id: number): void => {
    inputs.get(id)?.close();
    inputs.delete(id);
  };
  let sending = Promise.resolve();
  const send = (first: number, flags: number, payload: Uint8Array): Promise<void> => {
    const frame = Buffer.concat([word(first), word(flags << 24 | payload.length), payload]);
    return sending = sending.then(() => writeAll(connection, frame));
  };
  const readHeaders = createHeaderReader();
  let zlibHeader = Uint8Array.of(0x78, 0x01);
  try {
    for await (const { first, flags, payload } of readFrames(connection)) {
      if (first === PING) await send(PING, 0, payload);
      else if (first === RST_STREAM) endInput(payload.readUInt32BE());
      else if (first === SYN_STREAM) {
        const id = payload.readUInt32BE();
        // The reply has no headers. The empty block makes the client's decompressor flush.
        const blocks = [storedBlock(word(0)), storedBlock(new Uint8Array())];
        await send(SYN_REPLY, 0, Buffer.concat([word(id), zlibHeader, ...blocks]));
        zlibHeader = new Uint8Array();
        onStream({
          headers: readHeaders(payload.subarray(10)),
          input: new ReadableStream({
            start: (controller) => void inputs.set(id, controller),
            cancel: () => void inputs.delete(id),
          }),
          write: (content) => send(id, 0, Buffer.from(content)),
          end: () => send(id, FIN, new Uint8Array()),
        }).catch(() => connection.close());
      } else {
        if (payload.length > 0) inputs.get(first)?.enqueue(payload);
        if (flags & FIN) endInput(first);
      }
    }
  } finally {
    for (const id of inputs.keys()) endInput(id);
  }
}

async function* readFrames(
  connection: ByteStream,
): AsyncGenerator<{ first: number; flags: number; payload: Buffer }> {
  const fill = async (buffer: Buffer): Promise<boolean> => {
    for (let at = 0; at < buffer.length;) {
      const count = await connection.read(buffer.subarray(at));
      if (count === null) return false;
      at += count;
    }
    return true;
  };
  for (const head = Buffer.alloc(8); await fill(head);) {
    const payload = Buffer.alloc(head.readUIntBE(5, 3));
    if (!await fill(payload)) return;
    yield { first: head.readUInt32BE(), flags: head.readUInt8(4), payload };
  }
}

/**
 * All headers of a connection form one zlib stream that is flushed after each frame. So a frame can
 * be inflated by prepending the earlier output as an uncompressed block.
 */
function createHeaderReader(): (block: Buffer) => Map<string, string> {
  const words = WORDS.split(" ").flatMap((
    text,
  ) => [word(text.length), Buffer.from(text.replace("_", " "))]);
  let history: Buffer = Buffer.concat([...words, Buffer.from(TEXT)]);
  // The first block starts with the zlib header and the dictionary's checksum.
  let skipped = 6;
  return (block) => {
    const compressed = Buffer.concat([storedBlock(history), block.subarray(skipped)]);
    const plain = inflateRawSync(compressed, { finishFlush: constants.Z_SYNC_FLUSH });
    let at = history.length + 4;
    const text = (): string => plain.toString("utf8", at + 4, at += 4 + plain.readUInt32BE(at));
    const headers = new Map<string, string>();
    while (at < plain.length) headers.set(text(), text());
    history = plain.subarray(-WINDOW);
    skipped = 0;
    return headers;
  };
}

/** Wraps bytes in an uncompressed DEFLATE block. */
function storedBlock(bytes: Uint8Array): Buffer {
  const { length } = bytes;
  return Buffer.concat([Uint8Array.of(0, length, length >> 8, ~length, ~length >> 8), bytes]);
}

function word(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
