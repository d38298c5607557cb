// SPDX-License-Identifier: AGPL-3.0-or-later

/** Defines gRPC services: maps methods to handlers of protobuf messages or of raw bytes. @module */

import {
  create,
  type DescMessage,
  type DescMethod,
  type DescService,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import type { X509Certificate } from "node:crypto";
import { CodedError } from "../../base/errors.ts";
import type { Caller } from "./caller.ts";
import type { MetadataValue } from "./metadata.ts";
import { limitItems } from "./item_limit.ts";
import { describeUnknownField, listUnknownFields } from "../../base/unknown_fields.ts";

/** The context of a handler: details of its call, and control of headers and trailers. */
export interface CallContext extends Caller {
  /** Aborts when the client disconnects or the deadline passes. Created on first access. */
  readonly signal: AbortSignal;
  /** Whether the client went away or the deadline passed. */
  readonly cancelled: boolean;
  /**
   * Calls `callback` once when the client disconnects or the deadline passes, or immediately if
   * that has already happened. Use it for long-lived streams: a `signal` listener costs 1 KiB per
   * call.
   */
  onCancel(callback: () => void): void;
  /** Whether the call is over, in whatever way. */
  readonly ended: boolean;
  /** Ends the call from outside its handler, which sees it as cancelled. */
  fail(error: CodedError): void;
  /** Lets the connection of the call use `reservedBufferBytes` of the limits from now on. */
  trustConnection?(): void;
  /** The client's TLS certificate. It is verified only if the listener requires one. */
  readonly peerCertificate?: X509Certificate | undefined;
  /** When the connection last received a byte, including keepalives, by `performance.now()`. */
  readonly lastReadMs?: number;
  /** Time that the client gave the whole call, in milliseconds; `undefined` without a deadline. */
  readonly deadlineMs: number | undefined;
  /** Adds a header to the reply. Throws `TypeError` once headers are sent or when it cannot be sent. */
  setHeader(key: string, value: MetadataValue): void;
  /** Adds a trailer to the reply. */
  setTrailer(key: string, value: MetadataValue): void;
  /** Sends the headers ahead of the first message. */
  sendHeaders(): void;
  /** The value of the `grpc-encoding` header. A message may be plain nevertheless. */
  readonly requestEncoding?: string | undefined;
  /** Whether the message that came last was compressed. */
  readonly wasCompressed: boolean;
  /**
   * Enables or disables compression of the following messages. Has no effect if the client does not
   * accept gzip, or if the headers were already sent without it.
   */
  compressReplies(enabled: boolean): void;
}

/** The shape of a method, as metrics name it. */
export type MethodType = "unary" | "server_stream" | "client_stream" | "bidi_stream";

/** Sends the reply messages of a stream. */
export interface MessageSink {
  /**
   * Sends one message. For backpressure, await the promise if one is returned. Messages that are
   * sent without waiting are written together.
   */
  send(message: Uint8Array): Promise<void> | undefined;
  /** Sends one message given in parts, `size` bytes in total, without concatenating them. */
  sendParts(parts: readonly Uint8Array[], size: number): Promise<void> | undefined;
}

/**
 * A handler of raw bytes. It owns its requests, and must not modify a reply after passing it on.
 */
export type RawMethod =
  | { unary(request: Uint8Array, context: CallContext): Uint8Array | Promise<Uint8Array> }
  | { serverStream(request: Uint8Array, context: CallContext): AsyncIterable<Uint8Array> }
  | { serverSink(request: Uint8Array, context: CallContext, sink: MessageSink): Promise<void> }
  | { clientStream(requests: AsyncIterable<Uint8Array>, context: CallContext): Promise<Uint8Array> }
  | { bidi(requests: AsyncIterable<Uint8Array>, context: CallContext): AsyncIterable<Uint8Array> };

/** A method as the server runs it. */
export interface ServiceMethod {
  readonly service: string;
  readonly name: string;
  readonly path: string;
  readonly type: MethodType;
  readonly handler: RawMethod;
  /** The definition, unless the handler was given as one of raw bytes. */
  readonly desc?: DescMethod;
}

/** Methods under one full name. */
export interface Service {
  readonly name: string;
  readonly methods: readonly ServiceMethod[];
}

/** The handler of one method of a descriptor. */
export type Handler<M> = M extends {
  methodKind: infer K;
  input: infer I extends DescMessage;
  output: infer O extends DescMessage;
} ? K extends "unary" ? (
      request: MessageShape<I>,
      context: CallContext,
    ) => Promise<MessageInitShape<O>> | MessageInitShape<O>
  : K extends "server_streaming" ? (
      request: MessageShape<I>,
      context: CallContext,
    ) => AsyncIterable<MessageInitShape<O>>
  : K extends "client_streaming" ? (
      requests: AsyncIterable<MessageShape<I>>,
      context: CallContext,
    ) => Promise<MessageInitShape<O>>
  : K extends "bidi_streaming" ? (
      requests: AsyncIterable<MessageShape<I>>,
      context: CallContext,
    ) => AsyncIterable<MessageInitShape<O>>
  : never
  : never;

/** The handlers of a service, by method name in camel case. */
export type Handlers<S extends DescService> = { [K in keyof S["method"]]: Handler<S["method"][K]> };

/** Creates a service of raw-byte handlers. `methods` is keyed by gRPC name, for example `Get`. */
export function rawService(name: string, methods: Readonly<Record<string, RawMethod>>): Service {
  return {
    name,
    methods: Object.entries(methods).map(([method, handler]) => methodOf(name, method, handler)),
  };
}

function methodOf(service: string, name: string, handler: RawMethod): ServiceMethod {
  return { service, name, path: `/${service}/${name}`, type: typeOf(handler), handler };
}

interface ServiceOptions<S extends DescService> {
  readonly name?: string;
  /** By method: the most items in a list of its request. They are counted before the decoding. */
  readonly maxItems?: { readonly [M in keyof Handlers<S>]?: number };
  /** Refuses a request with a field that the descriptor lacks. */
  readonly isStrict?: boolean;
}

/**
 * Implements a service from its protobuf descriptor. Methods without a handler return UNIMPLEMENTED
 * with their name.
 *
 * @param options `name` overrides the full service name from the descriptor.
 */
export function implementService<S extends DescService>(
  desc: S,
  handlers: Partial<Handlers<S>>,
  options: ServiceOptions<S> = {},
): Service {
  const name = options.name ?? desc.typeName;
  const limits: Readonly<Record<string, number | undefined>> = options.maxItems ?? {};
  const byName = handlers as Readonly<Record<string, LooseHandler | undefined>>;
  const methods = unimplemented(desc, name).map(([method, absent]): ServiceMethod => {
    const handler = byName[method.localName];
    if (handler === undefined) return absent;
    return {
      ...absent,
      handler: rawMethod(method, handler, limits[method.localName], options.isStrict),
    };
  });
  return { name, methods };
}

/** Implements a service whose calls change something, and so must not ignore a newer client's field. */
export function implementStrictService<S extends DescService>(
  desc: S,
  handlers: Partial<Handlers<S>>,
  options: ServiceOptions<S> = {},
): Service {
  return implementService(desc, handlers, { ...options, isStrict: true });
}

type Unimplemented = readonly (readonly [DescMethod, ServiceMethod])[];

/** Cached UNIMPLEMENTED handlers, by service name. Thousands of emulated machines share them. */
const refusals = new WeakMap<DescService, Map<string, Unimplemented>>();

function unimplemented(desc: DescService, service: string): Unimplemented {
  const byName = refusals.get(desc) ?? new Map<string, Unimplemented>();
  const methods = byName.get(service) ??
    desc.methods.map((method) =>
      [method, {
        ...methodOf(service, method.name, rawMethod(method, missing(service, method))),
        desc: method,
      }] as const
    );
  refusals.set(desc, byName.set(service, methods));
  return methods;
}

// A handler of any method type. The descriptor determines which type it is.
type LooseHandler = (request: unknown, context: CallContext) => unknown;

function missing(service: string, method: DescMethod): LooseHandler {
  return () => {
    throw new CodedError(
      "unimplemented",
      `Method "${method.name}" of ${service} is not implemented`,
    );
  };
}

function typeOf(handler: RawMethod): MethodType {
  if ("unary" in handler) return "unary";
  if ("clientStream" in handler) return "client_stream";
  return "bidi" in handler ? "bidi_stream" : "server_stream";
}

function rawMethod(
  method: DescMethod,
  handler: LooseHandler,
  maxItems?: number,
  isStrict = false,
): RawMethod {
  const decode = (bytes: Uint8Array): unknown => {
    if (maxItems !== undefined) limitItems(method.input, bytes, maxItems);
    const request = decodeRequest(method.input, bytes);
    const [unknown] = isStrict ? listUnknownFields(method.input, request, "request") : [];
    if (unknown === undefined) return request;
    throw new CodedError(
      "invalidArgument",
      `Cannot call ${method.name}: the ${unknown.parent} ${describeUnknownField(unknown)}`,
    );
  };
  const encode = (reply: unknown): Uint8Array => encodeMessage(method.output, reply);
  switch (method.methodKind) {
    case "unary":
      return {
        unary: (request, context) => {
          const reply = handler(decode(request), context);
          return reply instanceof Promise ? reply.then(encode) : encode(reply);
        },
      };
    case "server_streaming":
      return {
        serverStream: (request, context) =>
          mapStream(handler(decode(request), context) as AsyncIterable<unknown>, encode),
      };
    case "client_streaming":
      return {
        clientStream: async (requests, context) =>
          encode(await handler(mapStream(requests, decode), context)),
      };
    case "bidi_streaming":
      return {
        bidi: (requests, context) =>
          mapStream(
            handler(mapStream(requests, decode), context) as AsyncIterable<unknown>,
            encode,
          ),
      };
  }
}

/** Changes the items of a stream one by one. */
export async function* mapStream<A, B>(
  source: AsyncIterable<A>,
  map: (item: A) => B,
): AsyncIterable<B> {
  for await (const item of source) yield map(item);
}

/** Decodes a request. Invalid bytes are the client's error, so they throw `invalidArgument`. */
export function decodeRequest<D extends DescMessage>(desc: D, bytes: Uint8Array): MessageShape<D> {
  try {
    return fromBinary(desc, bytes);
  } catch (cause) {
    throw new CodedError(
      "invalidArgument",
      `Cannot decode a ${desc.typeName} from the gRPC request`,
      { cause },
    );
  }
}

/** Decodes a reply. Throws a `CodedError` if the bytes are invalid. */
export function decodeMessage<D extends DescMessage>(desc: D, bytes: Uint8Array): MessageShape<D> {
  try {
    return fromBinary(desc, bytes);
  } catch (cause) {
    throw new CodedError("internal", `Cannot decode a ${desc.typeName} from the gRPC reply`, {
      cause,
    });
  }
}

/** Encodes a message or the initial values of one. */
export function encodeMessage(desc: DescMessage, message: unknown): Uint8Array {
  return toBinary(desc, create(desc, message as MessageInitShape<DescMessage>));
}
