// SPDX-License-Identifier: AGPL-3.0-or-later

/** A route of the JSON API: how it runs, and how the OpenAPI document describes it. @module */

import type {
  DescMessage,
  DescMethod,
  JsonObject,
  JsonValue,
  MessageInitShape,
  MessageShape,
} from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import { writeGetRequest } from "../../lib/cosi/remote/request_wire.ts";
import type { Ref } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { State } from "../../proto/gen/cosi/resource_pb.ts";
import { decodeMessage, encodeMessage } from "../../lib/rpc/grpc/service.ts";
import type { JsonEncoder } from "./encode.ts";
import type { Query } from "./query.ts";
import type { Schema, Schemas } from "./schemas.ts";

/** The path before every route. */
export const BASE_PATH = "/api/v1";

/** A request that matches a route. */
export interface ApiRequest {
  /** The decoded value of a `{name}` in the route's path. */
  param(name: string): string;
  readonly query: Query;
  /** Parses the body. Call it inside of `open`'s `request`, which runs after authentication. */
  body(): JsonObject;
  readonly bodyBytes: number;
  readonly encoder: JsonEncoder;
  /** Calls a gRPC method as the client, and yields its replies. */
  open(
    path: string,
    request: () => Uint8Array,
    metadata?: Record<string, string>,
  ): AsyncGenerator<Uint8Array, void>;
}

/** One JSON value, or a stream of them. In a stream, `undefined` only sends the headers. */
export type Reply =
  | { readonly json: JsonValue; readonly status?: 201 }
  | { readonly text: string }
  | { readonly lines: AsyncIterable<JsonValue | undefined> };

/** An operation of the OpenAPI document. */
export interface Operation {
  readonly id: string;
  readonly tag: string;
  readonly summary: string;
  /** The route's path, with those parameters filled in that select a schema. */
  readonly path?: string;
  /** The route's parameters by default. */
  readonly query?: Route["query"];
  readonly body?: Schema;
  readonly reply?: Schema;
  /** The schema of one line of a stream. */
  readonly line?: Schema;
  readonly mayCreate?: boolean;
  readonly isAnonymous?: boolean;
  /** It takes the cluster from the header `Context`. */
  readonly hasContext?: boolean;
}

/** A GET must call only methods that change nothing, because any web page can cause a GET. */
export interface Route {
  readonly method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /** Below {@linkcode BASE_PATH}, such as `/resources/{type}`. */
  readonly path: string;
  readonly query: readonly (keyof Query)[];
  readonly hasBody?: boolean;
  run(request: ApiRequest): Reply | Promise<Reply>;
  describe(schemas: Schemas): Operation[];
}

/** The gRPC path of a method. */
export function pathOf({ parent, name }: DescMethod): string {
  return `/${parent.typeName}/${name}`;
}

/** The first item of a stream, which then ends. */
export async function firstOf<T>(items: AsyncIterable<T>): Promise<T> {
  for await (const item of items) return item;
  throw new CodedError("internal", "The call ended without a reply");
}

/** Reads a resource as the client. */
export async function getResource(request: ApiRequest, ref: Ref): Promise<RawResource> {
  const replies = request.open(pathOf(State.method.get), () => writeGetRequest(ref));
  return RawResource.fromMessage(await firstOf(replies));
}

type Method<I extends DescMessage, O extends DescMessage> = DescMethod & { input: I; output: O };

/** Calls a method, and yields its decoded replies. */
export async function* stream<I extends DescMessage, O extends DescMessage>(
  request: ApiRequest,
  method: Method<I, O>,
  input: () => MessageInitShape<NoInfer<I>>,
  metadata?: Record<string, string>,
): AsyncGenerator<MessageShape<O>, void> {
  const encode = () => encodeMessage(method.input, input());
  for await (const reply of request.open(pathOf(method), encode, metadata)) {
    yield decodeMessage<O>(method.output, reply);
  }
}

/** Calls a unary method. */
export function call<I extends DescMessage, O extends DescMessage>(
  request: ApiRequest,
  method: Method<I, O>,
  input: () => MessageInitShape<NoInfer<I>>,
  metadata?: Record<string, string>,
): Promise<MessageShape<O>> {
  return firstOf(stream(request, method, input, metadata));
}
