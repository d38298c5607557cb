// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encodes and decodes watch events as `cosi.resource.WatchResponse` messages.
 *
 * Concatenated single-event responses form a valid multi-event response, so one encoding serves
 * both plain and aggregated watches.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import { Slab } from "../../base/slab.ts";
import {
  BYTES,
  fieldSize,
  joinPieces,
  ProtoReader,
  stringFieldSize,
  VARINT,
  varintSize,
  writeBytesField,
  writeFieldHead,
  writeStringField,
} from "../state/proto_bytes.ts";
import { RawResource } from "../state/raw_resource.ts";
import type { EventType, StateEvent } from "../state/state.ts";

/** The event types, indexed by their protobuf enum number. */
const TYPES: readonly EventType[] = [
  "created",
  "updated",
  "destroyed",
  "bootstrapped",
  "errored",
  "noop",
];

/**
 * The parts of an event. Resources are already encoded as messages with the resource in field 1.
 */
export interface EventParts {
  readonly type: EventType;
  readonly resource: Uint8Array;
  readonly old: Uint8Array | undefined;
  readonly bookmark: Uint8Array | undefined;
  readonly error: string | undefined;
}

/** Cached events are freed in about the order of encoding, so they can share slabs. */
const slab = new Slab();

/** Encodes one event as a whole response. */
export function encodeEvent({ type, resource, old, bookmark, error }: EventParts): Uint8Array {
  const number = TYPES.indexOf(type);
  const size = resource.length + (number === 0 ? 0 : 2) + (old?.length ?? 0) +
    (error === undefined ? 0 : Math.max(2, stringFieldSize(error))) +
    (bookmark === undefined ? 0 : fieldSize(bookmark.length));
  // An event without a bookmark is not cached, so it would waste slab space.
  const whole = fieldSize(size);
  const response = bookmark === undefined ? new Uint8Array(whole) : slab.take(whole);
  let at = writeFieldHead(response, 0, 1, size);
  response.set(resource, at);
  at += resource.length;
  if (number !== 0) {
    response[at++] = 2 << 3 | VARINT;
    response[at++] = number;
  }
  if (old !== undefined) {
    response.set(old, at);
    // The message carries a resource as its field 1; here it is field 3.
    response[at] = 3 << 3 | BYTES;
    at += old.length;
  }
  if (error !== undefined) {
    at = error === ""
      ? writeFieldHead(response, at, 4, 0)
      : writeStringField(response, at, 4, error);
  }
  if (bookmark !== undefined) writeBytesField(response, at, 5, bookmark);
  return response;
}

/**
 * The bytes that precede the resource in a `created` event without a bookmark. Together they equal
 * the result of {@linkcode encodeEvent}, without a copy. The array is shared, so do not modify it.
 */
export function createdHead(message: Uint8Array): Uint8Array {
  const { length } = message;
  return heads[length] ?? makeHead(length);
}

/**
 * Cached headers of short messages, by length. A small allocation costs more than copying a
 * resource.
 */
const heads: (Uint8Array | undefined)[] = new Array(8192).fill(undefined);

function makeHead(length: number): Uint8Array {
  const head = new Uint8Array(1 + varintSize(length));
  writeFieldHead(head, 0, 1, length);
  if (length < heads.length) heads[length] = head;
  return head;
}

function readEvent(reader: ProtoReader): StateEvent {
  const outer = reader.enter();
  let resource: Uint8Array | undefined;
  let old: Uint8Array | undefined;
  let number = 0;
  let error: string | undefined;
  let bookmark: Uint8Array | undefined;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === (1 << 3 | BYTES)) resource = joinPieces(resource, reader.bytes());
    else if (tag === (2 << 3 | VARINT)) number = reader.varint();
    else if (tag === (3 << 3 | BYTES)) old = joinPieces(old, reader.bytes());
    else if (tag === (4 << 3 | BYTES)) error = reader.string();
    else if (tag === (5 << 3 | BYTES)) bookmark = reader.bytes().slice();
    else reader.skip(tag);
  }
  reader.leave(outer);
  const type = TYPES[number];
  if (type === undefined) {
    throw new CodedError("unimplemented", `Cannot read a watch event of unknown type ${number}`);
  }
  return {
    type,
    resource: resource === undefined
      ? RawResource.tombstone("", "", "")
      : RawResource.fromWire(resource),
    old: old && RawResource.fromWire(old),
    bookmark,
    error,
  };
}

/** Reads a response with all its events. */
export function decodeEvents(response: Uint8Array): StateEvent[] {
  const reader = new ProtoReader(response);
  const events: StateEvent[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === (1 << 3 | BYTES)) events.push(readEvent(reader));
    else reader.skip(tag);
  }
  return events;
}
