// SPDX-License-Identifier: AGPL-3.0-or-later

/** Serves HTTP routes and gRPC-web over HTTP/1.1, one request at a time per connection. @module */

import { Buffer } from "node:buffer";
import { codeOf } from "../../base/errors.ts";
import { Metadata } from "../grpc/metadata.ts";
import type { FrameReader } from "../http2/frame_reader.ts";
import type { Limits } from "../http2/limits.ts";
import type { ByteStream, IncomingStream } from "../stream/stream.ts";
import { peerTimeout } from "../stream/timers.ts";
import { markReplyEnd, yieldIfBackToBack } from "../stream/fair_scheduling.ts";
import { writeAll } from "../stream/write_all.ts";
import { readBody } from "./body.ts";
import {
  findField,
  formatHead,
  hasToken,
  parseRequestHead,
  readHead,
  type RequestHead,
} from "./head.ts";
import { answer, type EncodedReply, type HttpRoutes, plain, REASONS, routeOf } from "./routes.ts";
import { serveWebCall, type WebCalls } from "./web_call.ts";

/** Serves HTTP/1.1 on a connection until it ends. Never rejects. */
export async function serveHttp1(
  { stream, remoteAddress, remotePort }: IncomingStream,
  reader: FrameReader,
  routes: HttpRoutes,
  limits: Limits,
  calls?: WebCalls,
): Promise<void> {
  let timer = peerTimeout(limits.prefaceTimeoutMs, () => stream.close());
  try {
    for (let repliedMs: number | undefined = -Infinity; repliedMs !== undefined;) {
      const request = await readRequest(stream, reader, routes, limits, calls);
      if (request === undefined) return;
      timer.clear();
      timer = peerTimeout(limits.writeStallMs, () => stream.close());
      if (typeof request === "number") {
        await send(stream, plain(request), { method: "GET", keepAlive: false });
        return await lingerClose(stream, reader);
      }
      const turn = yieldIfBackToBack(repliedMs);
      if (turn !== undefined) await turn;
      if (calls?.takes(request)) {
        timer.clear();
        repliedMs = await serveWebCall(stream, reader, request, calls);
        timer = peerTimeout(limits.prefaceTimeoutMs, () => stream.close());
        continue;
      }
      const { method, target, fields, body } = request;
      const reply = await answer(routeOf(routes, method, target), {
        method,
        path: target,
        host: findField(fields, "host") ?? "",
        contentType: findField(fields, "content-type") ?? "",
        metadata: new Metadata(fields),
        body,
        remoteAddress,
        remotePort,
      });
      await send(stream, reply, request);
      if (!request.keepAlive) return await lingerClose(stream, reader);
      repliedMs = markReplyEnd();
    }
  } catch {
    // The peer disconnected or timed out, so no error response can be sent.
  } finally {
    timer.clear();
    stream.close();
    reader.release();
  }
}

/** Returns the next request, the HTTP status to reject it with, or `undefined` for no reply. */
async function readRequest(
  stream: ByteStream,
  reader: FrameReader,
  routes: HttpRoutes,
  { maxHeaderListBytes, maxPageBodyBytes }: Limits,
  calls: WebCalls | undefined,
): Promise<RequestHead & { readonly body: Uint8Array } | number | undefined> {
  try {
    const text = await readHead(reader, maxHeaderListBytes);
    // Send no HTTP response to input that does not look like HTTP/1.
    if (text === undefined || !/^[^\r]* HTTP\/1\.[01](?:\r|$)/.test(text)) return undefined;
    const head = parseRequestHead(text);
    // A call reads its own body.
    if (head.framing === 0 || calls?.takes(head)) {
      return { ...head, body: new Uint8Array(0) };
    }
    const route = routeOf(routes, head.method, head.target);
    if (typeof route === "number") return route;
    const limit = route.maxBodyBytes ?? maxPageBodyBytes;
    const most = typeof head.framing === "number" ? head.framing : limit;
    if (head.method !== "POST" || most > limit) return 413;
    if (hasToken(head.fields, "expect", "100-continue")) {
      await writeAll(stream, formatHead("HTTP/1.1 100 Continue", []));
    }
    const room = new Uint8Array(most);
    let size = 0;
    for await (const part of readBody(reader, head.framing)) {
      if (size + part.length > most) return 413;
      room.set(part, size);
      size += part.length;
    }
    return { ...head, body: room.subarray(0, size) };
  } catch (error) {
    if (codeOf(error) === "resourceExhausted") return 431;
    if (codeOf(error) === "invalidArgument") return 400;
    throw error;
  }
}

async function send(
  stream: ByteStream,
  { status, fields, body }: EncodedReply,
  { method, keepAlive }: Pick<RequestHead, "method" | "keepAlive">,
): Promise<void> {
  const all = keepAlive ? fields : [...fields, "connection", "close"];
  const head = formatHead(`HTTP/1.1 ${status} ${REASONS[status] ?? ""}`, all);
  if (method === "HEAD") return await writeAll(stream, head);
  if (body.length <= SHORT_BODY_BYTES) return await writeAll(stream, Buffer.concat([head, body]));
  await writeAll(stream, head);
  await writeAll(stream, body);
}

// A short body shares a write with its head, because each write can take an event-loop tick.
const SHORT_BODY_BYTES = 16 * 1024;

// Bytes that are read and dropped so that the reply is not lost to a reset connection.
const LINGER_BYTES = 64 * 1024;

/** Ends a connection after a reply, while the peer may still be sending. */
async function lingerClose(stream: ByteStream, reader: FrameReader): Promise<void> {
  await stream.closeWrite();
  for (let dropped = 0; dropped < LINGER_BYTES;) {
    dropped += reader.unreadBytes;
    reader.skip(reader.unreadBytes);
    if ((await reader.read()) === null) return;
  }
}
