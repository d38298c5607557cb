// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A gRPC channel whose calls travel as JSON over HTTP, so that any test of gRPC calls can run
 * against the JSON API. Plain reads take the resource routes, and all other calls `/rpc`.
 *
 * @module
 */

import { fromBinary, type JsonObject, type JsonValue, toBinary } from "@bufbuild/protobuf";
import { CodedError, type ErrorCode } from "../../lib/base/errors.ts";
import type { Channel } from "../../lib/rpc/client.ts";
import type { ChannelOptions } from "../../lib/rpc/channel_options.ts";
import type { CallOptions } from "../../lib/rpc/grpc/client_call.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { loadApiMethods } from "../../scripts/docs/api_types.ts";
import { decodeJson } from "../../server/json_api/decode.ts";
import { JsonEncoder } from "../../server/json_api/encode.ts";
import { findType } from "../../server/json_api/types_by_name.ts";
import { linesOf } from "./json_api.ts";

const METHODS = await loadApiMethods();
const encoder = new JsonEncoder(() => undefined);

/** The HTTP request of a call, and the replies in each value of its response. */
interface Translation {
  readonly route: string;
  readonly body?: string;
  repliesOf(json: JsonObject): JsonValue[];
}

function translate(path: string, request: JsonObject): Translation {
  const { namespace, type, id, options } = request;
  const isPlain = findType(`${type}`)?.namespace === namespace &&
    Object.values(options ?? {}).flat().length === 0;
  if (isPlain && path === "/cosi.resource.State/Get") {
    const route = `/resources/${type}/${encodeURIComponent(`${id}`)}`;
    return { route, repliesOf: (resource) => [{ resource }] };
  }
  if (isPlain && path === "/cosi.resource.State/List") {
    return {
      route: `/resources/${type}`,
      repliesOf: ({ items }) => (items as JsonValue[]).map((resource) => ({ resource })),
    };
  }
  return { route: `/rpc${path}`, body: JSON.stringify(request), repliesOf: (json) => [json] };
}

/** Opens a channel with one HTTP/2 connection to a loopback port. */
export function createJsonChannel(port: number, sign: ChannelOptions["sign"]): Channel {
  const client = Deno.createHttpClient({ http1: false, http2: true });
  const closed = new AbortController();
  async function* call(path: string, request: Uint8Array, options: CallOptions = {}) {
    const method = METHODS.get(path.replace("batuta.management.v1.", "management."));
    if (method === undefined) throw new CodedError("unimplemented", `unknown method ${path}`);
    let translation: Translation;
    try {
      const json = encoder.message(method.input, fromBinary(method.input, request));
      translation = translate(path, json as JsonObject);
    } catch {
      // Invalid protobuf becomes invalid JSON of the same size.
      translation = { route: `/rpc${path}`, body: "!".repeat(request.length), repliesOf: () => [] };
    }
    const { route, body = null, repliesOf } = translation;
    const metadata = Metadata.from(options.metadata ?? {});
    const signed = [...await sign?.(path, metadata) ?? metadata];
    const response = await fetch(`http://127.0.0.1:${port}/api/v1${route}`, {
      client,
      method: body === null ? "GET" : "POST",
      headers: [
        ["content-type", "application/json"],
        ...signed.map(([name, value]): [string, string] => [name, String(value)]),
      ],
      body,
      signal: AbortSignal.any([closed.signal, ...options.signal ? [options.signal] : []]),
    });
    for await (const json of linesOf<JsonObject>(response)) {
      if (typeof json.error === "object") {
        const { code, message } = json.error as { code: ErrorCode; message: string };
        throw new CodedError(code, message);
      }
      for (const reply of repliesOf(json)) {
        yield toBinary(method.output, decodeJson(method.output, reply));
      }
    }
  }
  return {
    authority: "test",
    state: "ready",
    connect: () => Promise.resolve(),
    rawCall: async (...args) => (await Array.fromAsync(call(...args)))[0] ?? new Uint8Array(),
    rawStream(path, options = {}) {
      const request = Promise.withResolvers<Uint8Array>();
      const stop = new AbortController();
      const signal = AbortSignal.any([stop.signal, ...options.signal ? [options.signal] : []]);
      const messages = (async function* () {
        yield* call(path, await request.promise, { ...options, signal });
      })();
      return {
        send: (message) => Promise.resolve(request.resolve(message)),
        end: () => {},
        messages,
        ended: false,
        cancel: () => stop.abort(),
      };
    },
    subscribe: () => {
      throw new CodedError("unimplemented", "A JSON channel has no subscriptions");
    },
    close() {
      if (!closed.signal.aborted) client.close();
      closed.abort();
    },
  };
}
