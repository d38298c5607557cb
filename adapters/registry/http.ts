// SPDX-License-Identifier: AGPL-3.0-or-later

/** Serves read-only HTTP/1.1 with streamed files and byte ranges, on any byte stream. @module */

import { STATUS_CODES } from "node:http";
import { findField, formatHead, parseRequestHead, readHead } from "../../lib/rpc/http1/head.ts";
import { FrameReader } from "../../lib/rpc/http2/frame_reader.ts";
import { yieldIfBusy } from "../../lib/rpc/stream/fair_scheduling.ts";
import type { ByteStream, StreamListener } from "../../lib/rpc/stream/stream.ts";
import { coarseTimers } from "../../lib/rpc/stream/timers.ts";
import { writeAll } from "../../lib/rpc/stream/write_all.ts";

/** An open file that is sent as a response body, and closed afterwards. */
export interface FileBody {
  readonly file: Deno.FsFile;
  readonly size: number;
  /** For a file that is still growing: waits for bytes after `offset`, and returns their end. */
  readonly waitBeyond?: ((offset: number) => Promise<number>) | undefined;
}

export interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  /** A number is the length of the body in the response to a HEAD request. */
  readonly body: Uint8Array | FileBody | number;
}

/** Answers a request. Must not throw. */
export type Handler = (method: string, target: string, remoteAddress: string) => Promise<Reply>;

const MAX_HEAD_BYTES = 16 << 10;
const MAX_CONNECTIONS = 4096;
const MAX_CONNECTIONS_PER_ADDRESS = 512;
/** How long a peer may take to send a request, or to accept one buffer. */
const SILENCE_MS = 60_000;
/** Large buffers need fewer system calls. Only some transfers get one, which bounds the memory. */
const [LARGE_BUFFER_BYTES, SMALL_BUFFER_BYTES, LARGE_BUFFERS] = [1 << 20, 64 << 10, 32];

let largeBuffersInUse = 0;

/** Serves a listener until it is closed, then closes its connections and waits for them. */
export async function serveFiles(listener: StreamListener, handle: Handler): Promise<void> {
  const open = new Map<ByteStream, Promise<void>>();
  const counts = new Map<string, number>();
  for await (const { stream, remoteAddress } of listener) {
    const count = counts.get(remoteAddress) ?? 0;
    if (open.size >= MAX_CONNECTIONS || count >= MAX_CONNECTIONS_PER_ADDRESS) {
      stream.close();
      continue;
    }
    counts.set(remoteAddress, count + 1);
    const reader = new FrameReader(stream);
    const serving = serveConnection(stream, reader, remoteAddress, handle)
      .catch(() => {/* The peer left or sent garbage, or a download for it failed. */})
      .finally(() => {
        stream.close();
        reader.release();
        open.delete(stream);
        const left = (counts.get(remoteAddress) ?? 1) - 1;
        if (left === 0) counts.delete(remoteAddress);
        else counts.set(remoteAddress, left);
      });
    open.set(stream, serving);
  }
  for (const stream of open.keys()) stream.close();
  await Promise.all(open.values());
}

async function closeIfSilent<T>(stream: ByteStream, operation: Promise<T>): Promise<T> {
  const timer = coarseTimers.after(SILENCE_MS, () => stream.close());
  try {
    return await operation;
  } finally {
    timer.clear();
  }
}

async function serveConnection(
  stream: ByteStream,
  reader: FrameReader,
  remoteAddress: string,
  handle: Handler,
): Promise<void> {
  for (let staysOpen = true; staysOpen; await yieldIfBusy()) {
    const text = await closeIfSilent(stream, readHead(reader, MAX_HEAD_BYTES));
    if (text === undefined) return;
    const { method, target, fields, framing, keepAlive } = parseRequestHead(text);
    // Request bodies are never read, so the connection cannot continue after one.
    staysOpen = keepAlive && framing === 0;
    const reply = await handle(method, target, remoteAddress);
    const { body } = reply;
    const file = typeof body === "object" && "file" in body ? body : undefined;
    using _ = file?.file;
    const size = typeof body === "number" ? body : "file" in body ? body.size : body.length;
    const isCurrent = [undefined, reply.headers.etag].includes(findField(fields, "if-range"));
    const range = file && isCurrent ? parseRange(findField(fields, "range"), size) : undefined;
    const { start, end } = range ?? { start: 0, end: size };
    const status = range === undefined ? reply.status : start < end ? 206 : 416;
    const headers = {
      ...reply.headers,
      "content-length": String(end - start),
      ...file && { "accept-ranges": "bytes" },
      ...range && { "content-range": `bytes ${start < end ? `${start}-${end - 1}` : "*"}/${size}` },
      ...!staysOpen && { connection: "close" },
    };
    const line = `HTTP/1.1 ${status} ${STATUS_CODES[status]}`;
    await send(stream, formatHead(line, Object.entries(headers).flat()));
    if (method === "HEAD") continue;
    if (file !== undefined) await sendFile(stream, file, start, end);
    else if (body instanceof Uint8Array) await send(stream, body);
  }
}

function send(stream: ByteStream, bytes: Uint8Array): Promise<void> {
  return closeIfSilent(stream, writeAll(stream, bytes));
}

/**
 * Parses a single byte range. It is empty if it cannot be satisfied, and `undefined` if the header
 * is to be ignored.
 */
export function parseRange(
  header: string | undefined,
  size: number,
): { readonly start: number; readonly end: number } | undefined {
  const [, first = "", last = ""] = /^bytes=(\d{0,15})-(\d{0,15})$/i.exec(header ?? "") ?? [];
  if (first === "") {
    return last === "" ? undefined : { start: Math.max(0, size - Number(last)), end: size };
  }
  if (last !== "" && Number(last) < Number(first)) return undefined;
  const end = last === "" ? size : Math.min(size, Number(last) + 1);
  return { start: Math.min(Number(first), end), end };
}

async function sendFile(stream: ByteStream, body: FileBody, start: number, end: number) {
  const isLarge = end - start > SMALL_BUFFER_BYTES && largeBuffersInUse < LARGE_BUFFERS;
  if (isLarge) largeBuffersInUse++;
  try {
    const buffer = new Uint8Array(
      Math.min(end - start, isLarge ? LARGE_BUFFER_BYTES : SMALL_BUFFER_BYTES),
    );
    if (start > 0) await body.file.seek(start, Deno.SeekMode.Start);
    for (let at = start; at < end;) {
      const available = Math.min(end, await body.waitBeyond?.(at) ?? end);
      const count = await body.file.read(buffer.subarray(0, available - at));
      if (count === null) throw new Error("the file is shorter than its recorded size");
      await send(stream, buffer.subarray(0, count));
      at += count;
    }
  } finally {
    if (isLarge) largeBuffersInUse--;
  }
}
