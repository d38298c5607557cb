// SPDX-License-Identifier: AGPL-3.0-or-later

/** Serves plain HTTP routes over HTTP/2, which browsers use with TLS. @module */

import { Metadata } from "../grpc/metadata.ts";
import { Http2Code } from "../http2/frames.ts";
import type { H2Stream } from "../http2/h2_stream.ts";
import { type HeaderBlock, Known } from "../http2/hpack_decoder.ts";
import type { IncomingStream } from "../stream/stream.ts";
import { answer, type EncodedReply, type HttpRoutes, plain, routeOf } from "./routes.ts";

/** Serves a non-gRPC request on an HTTP/2 stream, once the whole request has arrived. */
export function answerHttp2(
  routes: HttpRoutes,
  stream: H2Stream,
  { known, fields }: HeaderBlock,
  endStream: boolean,
  { remoteAddress, remotePort }: Omit<IncomingStream, "stream">,
): void {
  const { session } = stream;
  const { account, limits } = session;
  const head = {
    method: known[Known.Method] ?? "",
    path: known[Known.Path] ?? "",
    host: known[Known.Authority] ?? "",
    contentType: known[Known.ContentType] ?? "",
    metadata: new Metadata(fields),
    remoteAddress,
    remotePort,
  };
  const route = routeOf(routes, head.method, head.path);
  const isPost = head.method === "POST";
  const startMs = performance.now();
  let room = new Uint8Array(0);
  let size = 0;
  const take = (): Uint8Array => {
    const body = room.subarray(0, size);
    account.unhold(room.length);
    room = new Uint8Array(0);
    return body;
  };
  const refuse = (status: number): void => {
    take();
    stream.events = { onHeaders: () => {}, onData: () => {}, onReset: () => {} };
    send(stream, head.method, plain(status));
  };
  const reply = (): void => {
    // A POST to an unknown route is most likely a gRPC call with the wrong content type.
    void answer(isPost && route === 404 ? 415 : route, { ...head, body: take() })
      .then((made) => session.protect(() => send(stream, head.method, made)));
  };
  stream.events = {
    onHeaders: reply,
    onData: (buffer, start, end, isEnd) => {
      stream.consume(end - start);
      if (isPost && typeof route !== "number") {
        const limit = route.maxBodyBytes ?? limits.maxPageBodyBytes;
        if (size + end - start > limit) return refuse(413);
        if (room.length === 0) {
          if (!account.hold(limit)) return refuse(503);
          room = new Uint8Array(limit);
        }
        room.set(buffer.subarray(start, end), size);
        size += end - start;
      }
      if (isEnd) reply();
    },
    onReset: take,
    onCheck: (nowMs) => {
      if (stream.remoteEnded || nowMs - startMs <= limits.requestStallMs) return;
      take();
      stream.reset(Http2Code.Cancel);
    },
  };
  if (endStream) reply();
}

function send(stream: H2Stream, method: string, { status, fields, body }: EncodedReply): void {
  const all = [":status", String(status), ...fields];
  if (method === "HEAD" || body.length === 0) return stream.sendTrailers(undefined, all);
  stream.sendHeaders(undefined, all);
  stream.send(-1, body, true);
}
