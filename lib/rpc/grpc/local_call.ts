// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs a gRPC call inside the server for a request of another protocol. The call passes the same
 * interceptors, limits and observer as one from the network.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError } from "../../base/errors.ts";
import { Http2Code } from "../http2/frames.ts";
import type { HeaderBlock } from "../http2/hpack_decoder.ts";
import type { CallEnvironment } from "./call_observer.ts";
import type { CallSession, CallStream } from "./call_stream.ts";
import { ServerCall } from "./server_call.ts";
import type { RawMethod, ServiceMethod } from "./service.ts";
import { Code, decodeStatusMessage, errorCodeOfStatus } from "./status.ts";

/** A call with one request. */
export interface LocalCall {
  readonly method: ServiceMethod;
  readonly block: HeaderBlock;
  /** Encodes the request. It runs after the interceptors, so a refused caller costs no parsing. */
  readonly request: () => Uint8Array;
  readonly signal: AbortSignal;
}

const EMPTY_MESSAGE = new Uint8Array(5);

/** Yields the replies, and throws the status as a `CodedError`. Ending early cancels the call. */
export async function* callLocally(
  environment: CallEnvironment,
  session: CallSession,
  { method, block, request, signal }: LocalCall,
): AsyncGenerator<Uint8Array, void> {
  const replies: Uint8Array[] = [];
  let unreadBytes = 0;
  let status: { code: number; message: string } | undefined;
  let [arrived, drained] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const put = (reply: Uint8Array): void => {
    replies.push(reply);
    unreadBytes += reply.length;
    arrived.resolve();
  };
  const stream: CallStream = {
    session,
    events: { onHeaders: () => {}, onData: () => {}, onReset: () => {} },
    sendHeaders: () => {},
    sendTrailers(template, fields = []) {
      const all = [...template?.fields ?? [], ...fields];
      const valueOf = (name: string) => all.find((_, at) => at % 2 === 1 && all[at - 1] === name);
      const message = decodeStatusMessage(valueOf("grpc-message") ?? "");
      status ??= { code: Number(valueOf("grpc-status")), message };
      arrived.resolve();
    },
    send: (_, bytes) => put(bytes),
    sendParts: (_, parts, size) => put(Buffer.concat(parts, size)),
    ready: () => unreadBytes > session.limits.writeHighWaterBytes ? drained.promise : undefined,
    consume: () => {},
  };
  const cancel = (): void => {
    status ??= { code: Code.Cancelled, message: "The client cancelled the call" };
    session.protect(() => stream.events.onReset(Http2Code.Cancel));
    arrived.resolve();
    drained.resolve();
  };
  signal.addEventListener("abort", cancel);
  try {
    if (signal.aborted) cancel();
    else {
      const handler = withRequest(method.handler, request);
      const call = new ServerCall(environment, stream, { ...method, handler }, block);
      call.onData(EMPTY_MESSAGE, 0, EMPTY_MESSAGE.length, true);
    }
    while (status === undefined || replies.length > 0) {
      await arrived.promise;
      arrived = Promise.withResolvers();
      for (const reply of replies.splice(0)) {
        yield reply;
        unreadBytes -= reply.length;
      }
      drained.resolve();
      drained = Promise.withResolvers();
    }
    if (status.code !== Code.Ok) {
      throw new CodedError(errorCodeOfStatus(status.code), status.message);
    }
  } finally {
    signal.removeEventListener("abort", cancel);
    cancel();
  }
}

function withRequest(handler: RawMethod, request: () => Uint8Array): RawMethod {
  if ("unary" in handler) return { unary: (_, call) => handler.unary(request(), call) };
  if ("serverStream" in handler) {
    return { serverStream: (_, call) => handler.serverStream(request(), call) };
  }
  if ("serverSink" in handler) {
    return { serverSink: (_, call, sink) => handler.serverSink(request(), call, sink) };
  }
  throw new CodedError("unimplemented", "Cannot call a method with a request stream here");
}
