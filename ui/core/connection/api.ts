// SPDX-License-Identifier: AGPL-3.0-or-later

/** Typed gRPC clients for the server's API, and helpers that read resources. @module */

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
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import type { Lookup } from "../../../lib/cosi/lookup.ts";
import {
  type Metadata,
  refOf,
  type Resource,
  type ResourceType,
} from "../../../lib/cosi/resource.ts";
import {
  LabelTerm_Operation,
  MetadataSchema,
  type Resource as WireResource,
  State,
} from "../../../proto/gen/cosi/resource_pb.ts";
import type { CallOptions, Transport } from "./transport.ts";

type Method<M> = M extends
  { methodKind: infer K; input: infer I extends DescMessage; output: infer O extends DescMessage }
  ? (
    request: MessageInitShape<I>,
    options?: CallOptions,
  ) => K extends "server_streaming" ? AsyncIterable<MessageShape<O>> : Promise<MessageShape<O>>
  : never;

type Client<S extends DescService> = { [K in keyof S["method"]]: Method<S["method"][K]> };

/** The server's API. All methods throw `CodedError`. */
export interface Api extends Lookup {
  client<S extends DescService>(service: S): Client<S>;
}

/** A resource of any type whose spec is not decoded. */
export interface Undecoded {
  readonly metadata: Metadata;
  readonly protoSpec: Uint8Array;
  readonly yamlSpec: string;
}

/** The default timeout of unary calls. */
const TIMEOUT_MS = 60_000;

/** Returns call options that route a Talos API call to one machine. */
export function toMachine(id: string): CallOptions {
  return { metadata: { runtime: "Talos", nodes: id } };
}

/** Converts a protobuf resource to the local representation. */
export function fromWire({ metadata = create(MetadataSchema), spec }: WireResource): Undecoded {
  const { $typeName: _, created, updated, ...rest } = metadata;
  const phase = rest.phase === "tearingDown" ? "tearingDown" : "running";
  return {
    metadata: { ...rest, created, updated, phase, version: Number(rest.version) || 0 },
    protoSpec: spec?.protoSpec ?? new Uint8Array(),
    yamlSpec: spec?.yamlSpec ?? "",
  };
}

/** Decodes the spec of a resource. */
export function decode<T extends ResourceType>(type: T, raw: Undecoded): Resource<T> {
  return { metadata: raw.metadata, spec: fromBinary<T["schema"]>(type.schema, raw.protoSpec) };
}

function bind(
  transport: Transport,
  { parent, name, input, output, methodKind }: DescMethod,
): unknown {
  async function* replies(request: MessageInitShape<DescMessage>, options?: CallOptions) {
    const body = toBinary(input, create(input, request));
    for await (const reply of transport(`/${parent.typeName}/${name}`, body, options)) {
      yield fromBinary(output, reply);
    }
  }
  if (methodKind === "server_streaming") return replies;
  return async (request: MessageInitShape<DescMessage>, options?: CallOptions) => {
    const [reply] = await Array.fromAsync(replies(request, { timeoutMs: TIMEOUT_MS, ...options }));
    if (reply !== undefined) return reply;
    throw new CodedError("internal", `Call of ${name} ended without a reply`);
  };
}

/** Creates the API client for a transport. */
export function createApi(transport: Transport): Api {
  const client = <S extends DescService>({ methods }: S): Client<S> =>
    Object.fromEntries(methods.map((one) => [one.localName, bind(transport, one)])) as Client<S>;
  const state = client(State);
  return {
    client,
    async find(type, id) {
      try {
        const { resource } = await state.get(refOf(type, id));
        return resource && decode(type, fromWire(resource));
      } catch (error) {
        if (codeOf(error) === "notFound") return undefined;
        throw error;
      }
    },
    async list(type, labels = {}) {
      const terms = Object.entries(labels)
        .map(([key, value]) => ({ key, op: LabelTerm_Operation.EQUAL, value: [value] }));
      const options = { labelQuery: terms.length === 0 ? [] : [{ terms }] };
      const request = { namespace: type.namespace, type: type.type, options };
      const replies = await Array.fromAsync(state.list(request, { timeoutMs: TIMEOUT_MS }));
      return replies.flatMap(({ resource }) => resource ? [decode(type, fromWire(resource))] : []);
    },
  };
}
