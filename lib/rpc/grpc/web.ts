// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * gRPC-web framing for browsers, which cannot read trailers. The status is always the last frame of
 * the body, even if the call is rejected immediately.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import type { CallStream } from "./call_stream.ts";

/** The transport of a gRPC-web call. `:status` is the first header that it is given. */
export type WebCarrier = Omit<CallStream, "sendTrailers">;

const TRAILERS_FLAG = 0x80;

const HEADERS = [
  ...[":status", "200", "content-type", "application/grpc-web+proto"],
  // Disable proxy buffering and compression, which would delay a stream.
  ...["cache-control", "no-store, no-transform", "x-accel-buffering", "no"],
];

/** Whether a content type is binary gRPC-web. An HTML form cannot send this type. */
export function isGrpcWeb(contentType: string | undefined): boolean {
  return /^application\/grpc-web(?:\+proto)? *(?:;|$)/i.test(contentType ?? "");
}

/** Adapts a transport so that a call replies in gRPC-web format, with additional headers. */
export function webStream(carrier: WebCarrier, headers: readonly string[]): CallStream {
  let hasBegun = false;
  const begin = (fields: readonly string[] = []): void => {
    if (!hasBegun) carrier.sendHeaders(undefined, [...HEADERS, ...headers, ...fields]);
    hasBegun = true;
  };
  return {
    session: carrier.session,
    get events() {
      return carrier.events;
    },
    set events(events) {
      carrier.events = events;
    },
    sendHeaders: (_, fields) => begin(fields),
    sendTrailers(template, fields = []) {
      // In a trailers-only reply the template holds the plain gRPC headers, so skip it.
      const all = hasBegun ? [...template?.fields ?? [], ...fields] : fields;
      const text = all.map((word, at) => at % 2 === 0 ? `${word}: ` : `${word}\r\n`).join("");
      begin();
      carrier.send(TRAILERS_FLAG, Buffer.from(text, "latin1"), true);
    },
    send: (flag, bytes) => carrier.send(flag, bytes),
    sendParts: (flag, parts, size) => carrier.sendParts(flag, parts, size),
    ready: () => carrier.ready(),
    consume: (bytes) => carrier.consume(bytes),
  };
}
