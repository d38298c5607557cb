// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lets a handler answer HTTP requests by calling the gRPC methods of the same server, over HTTP/1.1
 * and HTTP/2. Unlike a route, it takes any HTTP method and can stream its response.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError } from "../../base/errors.ts";
import type { CallEnvironment } from "../grpc/call_observer.ts";
import { callLocally } from "../grpc/local_call.ts";
import { Metadata } from "../grpc/metadata.ts";
import type { ServiceMethod } from "../grpc/service.ts";
import type { WebCarrier } from "../grpc/web.ts";
import { type HeaderBlock, Known } from "../http2/hpack_decoder.ts";
import { findField } from "./head.ts";

/** One request and its response. */
export interface Exchange {
  readonly method: string;
  /** Path and query. */
  readonly target: string;
  readonly metadata: Metadata;
  readonly contentType: string;
  /** The body, or why it was not received: `outOfRange` if it is too large. */
  readonly body: Uint8Array | CodedError;
  /** Aborts when the client disconnects. */
  readonly signal: AbortSignal;
  /**
   * Calls a method with the request's headers, except for its cookies. `metadata` replaces headers.
   * See `callLocally`.
   */
  call(
    method: ServiceMethod,
    request: () => Uint8Array,
    options?: { readonly metadata?: Record<string, string>; readonly signal?: AbortSignal },
  ): AsyncGenerator<Uint8Array, void>;
  /** Whether a response of this size may wait in memory for a slow client. */
  mayWait(bytes: number): boolean;
  begin(status: number, headers: Readonly<Record<string, string>>): void;
  /** For backpressure, await the promise if one is returned. */
  write(bytes: Uint8Array): Promise<void> | undefined;
  end(bytes: Uint8Array): void;
}

/** The handler of all requests whose path has a prefix. */
export interface Gateway {
  readonly prefix: string;
  readonly maxBodyBytes: number;
  /** Ends the response. A rejection is an internal error, which closes the connection. */
  serve(exchange: Exchange): Promise<void>;
}

/** A cookie never authenticates a gateway's call, because any site can make a browser send it. */
const DROPPED_HEADERS = new Set(["cookie", "content-type"]);

/** Whether a request is the gateway's. A response to HEAD has no body, so the routes take it. */
export function isForGateway(
  gateway: Gateway | undefined,
  method: string | undefined,
  target: string | undefined,
): gateway is Gateway {
  return gateway !== undefined && method !== "HEAD" && target?.startsWith(gateway.prefix) === true;
}

/** Receives the body within the server's memory limits, and then passes the request on. */
export function beginExchange(
  gateway: Gateway,
  environment: CallEnvironment,
  carrier: WebCarrier,
  { fields, known }: HeaderBlock,
  endStream: boolean,
): void {
  const { session } = carrier;
  const head = { fields, known: [...known] };
  const gone = new AbortController();
  const parts: Uint8Array[] = [];
  let [heldBytes, lastDataMs, hasBegun] = [0, session.lastReadMs, false];
  const release = (): void => {
    session.account.unhold(heldBytes);
    heldBytes = 0;
  };
  const serve = (refusal?: CodedError): void => {
    if (hasBegun) return;
    hasBegun = true;
    const body = Buffer.concat(parts.splice(0));
    gateway.serve(exchangeOf(environment, carrier, head, refusal ?? body, gone.signal))
      .catch((error) =>
        session.protect(() => {
          throw error;
        })
      ).finally(release);
  };
  const take = (part: Uint8Array): void => {
    if (heldBytes + part.length > gateway.maxBodyBytes) {
      const message = `The request body is larger than the limit of ${gateway.maxBodyBytes} bytes`;
      return serve(new CodedError("outOfRange", message));
    }
    if (!session.account.hold(part.length)) {
      const message = "The server is receiving too many large requests; try again";
      return serve(new CodedError("resourceExhausted", message));
    }
    heldBytes += part.length;
    parts.push(Buffer.from(part));
  };
  carrier.events = {
    onHeaders: () => serve(),
    onData(buffer, start, end, isEnd) {
      carrier.consume(end - start);
      lastDataMs = session.lastReadMs;
      if (!hasBegun && end > start) take(buffer.subarray(start, end));
      if (isEnd) serve();
    },
    onReset() {
      if (!hasBegun) release();
      hasBegun = true;
      gone.abort();
    },
    onCheck(nowMs) {
      if (hasBegun || nowMs - lastDataMs <= session.limits.requestStallMs) return;
      serve(new CodedError("invalidArgument", "The request body did not arrive in time"));
    },
  };
  if (endStream) serve();
}

function exchangeOf(
  environment: CallEnvironment,
  carrier: WebCarrier,
  { fields, known }: Pick<HeaderBlock, "fields" | "known">,
  body: Exchange["body"],
  gone: AbortSignal,
): Exchange {
  const { session } = carrier;
  return {
    method: known[Known.Method] ?? "",
    target: known[Known.Path] ?? "",
    metadata: new Metadata(fields),
    contentType: findField(fields, "content-type") ?? "",
    body,
    signal: gone,
    call(method, request, { metadata = {}, signal = gone } = {}) {
      const kept = fields.filter((_, at) => {
        const name = fields[at - at % 2] ?? "";
        return !DROPPED_HEADERS.has(name) && !Object.hasOwn(metadata, name);
      });
      const all = [...kept, ...Object.entries(metadata).flat()];
      return callLocally(environment, session, {
        method,
        block: { fields: all, known: [], malformed: false, oversize: false },
        request,
        signal: signal === gone ? gone : AbortSignal.any([gone, signal]),
      });
    },
    mayWait: (bytes) => session.account.mayWait(bytes),
    begin: (status, headers) =>
      carrier.sendHeaders(undefined, [":status", `${status}`, ...Object.entries(headers).flat()]),
    write(bytes) {
      carrier.send(-1, bytes);
      return carrier.ready();
    },
    end: (bytes) => carrier.send(-1, bytes, true),
  };
}
