// SPDX-License-Identifier: AGPL-3.0-or-later

/** A channel that calls the handlers of services directly. HTTP/2 yields by real time, so runs would differ. @module */

import { Buffer } from "node:buffer";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import type { Channel, RawStream } from "../../../lib/rpc/client.ts";
import { Metadata } from "../../../lib/rpc/grpc/metadata.ts";
import type { CallContext, RawMethod, Service } from "../../../lib/rpc/grpc/service.ts";

type CallHead = Pick<CallContext, "path" | "metadata">;

const CANCELED = new CodedError("cancelled", "The call was canceled");

/** Connects until the channel is closed or the signal aborts. No method may have a request stream. */
export function openLocalChannel(services: readonly Service[], signal: AbortSignal): Channel {
  const closing = new AbortController();
  const methods = services.flatMap(({ methods }) => methods);
  const rawStream: Channel["rawStream"] = (path, options) => {
    const method = methods.find((each) => each.path === path);
    if (method === undefined) throw new TypeError(`The simulated server does not serve ${path}`);
    return openCall(
      { path, metadata: Metadata.from(options?.metadata ?? {}) },
      method.handler,
      AbortSignal.any([signal, closing.signal, options?.signal ?? signal]),
    );
  };
  return {
    authority: "simulation",
    state: "ready",
    connect: () => Promise.resolve(),
    close: () => closing.abort(),
    rawStream,
    async rawCall(path, request, options) {
      const call = rawStream(path, options);
      await call.send(request);
      const [reply = new Uint8Array()] = await Array.fromAsync(call.messages);
      return reply;
    },
    subscribe() {
      throw new TypeError("A local channel has no subscriptions");
    },
  };
}

function openCall(head: CallHead, handler: RawMethod, canceled: AbortSignal): RawStream {
  const running = new AbortController();
  const replies: Uint8Array[] = [];
  let arrived = Promise.withResolvers<void>();
  let failure: CodedError | undefined;
  const end = (error?: CodedError): void => {
    if (running.signal.aborted) return;
    failure = error;
    running.abort();
    arrived.resolve();
  };
  const send = (reply: Uint8Array): undefined => {
    replies.push(reply);
    arrived.resolve();
  };
  async function* read(): AsyncGenerator<Uint8Array> {
    while (replies.length > 0 || !running.signal.aborted) {
      if (replies.length === 0) await (arrived = Promise.withResolvers()).promise;
      yield* replies.splice(0);
    }
    if (failure !== undefined) throw failure;
  }
  if (canceled.aborted) end(CANCELED);
  canceled.addEventListener("abort", () => end(CANCELED), { signal: running.signal });
  const context = contextOf(head, running.signal, end);
  return {
    messages: read(),
    ended: false,
    end: () => {},
    cancel: () => end(CANCELED),
    send(request) {
      if (context.ended) return Promise.resolve();
      handle(handler, request, context, send).then(
        () => end(),
        (error) => end(new CodedError(codeOf(error) ?? "internal", formatError(error))),
      );
      return Promise.resolve();
    },
  };
}

async function handle(
  handler: RawMethod,
  request: Uint8Array,
  context: CallContext,
  send: (reply: Uint8Array) => undefined,
): Promise<void> {
  if ("unary" in handler) return send(await handler.unary(request, context));
  if ("serverSink" in handler) {
    const sendParts = (parts: readonly Uint8Array[]) => send(new Uint8Array(Buffer.concat(parts)));
    return await handler.serverSink(request, context, { send, sendParts });
  }
  if (!("serverStream" in handler)) throw new TypeError(`${context.path} has a request stream`);
  for await (const reply of handler.serverStream(request, context)) send(reply);
}

function contextOf(head: CallHead, signal: AbortSignal, fail: CallContext["fail"]): CallContext {
  return {
    ...head,
    signal,
    fail,
    remoteAddress: "",
    remotePort: 0,
    deadlineMs: undefined,
    wasCompressed: false,
    get ended() {
      return signal.aborted;
    },
    get cancelled() {
      return signal.aborted;
    },
    onCancel: (callback) =>
      signal.aborted ? callback() : signal.addEventListener("abort", callback),
    setHeader: () => {},
    setTrailer: () => {},
    sendHeaders: () => {},
    compressReplies: () => {},
  };
}
