// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encodes and decodes the content of an event page. Decoding whole messages would be most of the
 * cost of a query, so only the wanted entries are decoded.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { create, type DescField, fromBinary, toBinary } from "@bufbuild/protobuf";
import { BinaryReader } from "@bufbuild/protobuf/wire";
import {
  type EventPage,
  EventPageContentSchema as Content,
  type HistoryEvent,
  HistoryEventSchema,
  type OpenCondition,
  OpenConditionSchema,
  type StoredEvent,
  StoredEventSchema,
} from "../../../proto/gen/batuta/history_pb.ts";

/** A stored event that has its content. */
export type Stored = StoredEvent & { readonly event: HistoryEvent };

/** The fields by which a query selects an event. */
export type EventHead = Pick<HistoryEvent, "timeMs" | "kind" | "machine" | "isFailure">;

/** Each save stores all open conditions of a cluster, and few of them are new. */
const encoded = new WeakMap<OpenCondition, Uint8Array>();

/** The `content` of a page. Concatenated protobuf messages are read as one. */
export function encodeContent(events: Stored[], open: readonly OpenCondition[]): Uint8Array {
  const conditions = open.map((condition) => {
    const bytes = encoded.get(condition) ??
      toBinary(Content, create(Content, { open: [condition] }));
    encoded.set(condition, bytes);
    return bytes;
  });
  const parts = [toBinary(Content, create(Content, { events })), ...conditions];
  return new Uint8Array(zstdCompressSync(Buffer.concat(parts)));
}

/** The encoded entries of a repeated field of the content. */
function entriesOf(page: EventPage | undefined, { number }: DescField): Uint8Array[] {
  if (page === undefined) return [];
  const { buffer, byteOffset, length } = zstdDecompressSync(page.content);
  const reader = new BinaryReader(new Uint8Array(buffer, byteOffset, length));
  const entries: Uint8Array[] = [];
  while (reader.pos < reader.len) {
    const [field, wireType] = reader.tag();
    if (field === number) entries.push(reader.bytes());
    else reader.skip(wireType);
  }
  return entries;
}

function headOf(entry: Uint8Array): EventHead {
  const head = { timeMs: 0, kind: "", machine: "", isFailure: false };
  const { timeMs, kind, machine, isFailure } = HistoryEventSchema.field;
  for (const reader = new BinaryReader(entry); reader.pos < reader.len;) {
    const [outer, outerType] = reader.tag();
    if (outer !== StoredEventSchema.field.event.number) {
      reader.skip(outerType);
      continue;
    }
    for (const end = reader.uint32() + reader.pos; reader.pos < end;) {
      const [field, wireType] = reader.tag();
      if (field === timeMs.number) head.timeMs = reader.double();
      else if (field === kind.number) head.kind = reader.string();
      else if (field === machine.number) head.machine = reader.string();
      else if (field === isFailure.number) head.isFailure = reader.bool();
      else reader.skip(wireType);
    }
  }
  return head;
}

/** The events of a page, or only the wanted ones. */
export function decodeEvents(
  page: EventPage | undefined,
  isWanted?: (head: EventHead) => boolean,
): Stored[] {
  return entriesOf(page, Content.field.events).filter((entry) => isWanted?.(headOf(entry)) ?? true)
    .map((entry) => fromBinary(StoredEventSchema, entry))
    .filter((each): each is Stored => each.event !== undefined);
}

/** The open conditions of a cluster's current page. */
export function decodeConditions(page: EventPage): OpenCondition[] {
  return entriesOf(page, Content.field.open).map((entry) => fromBinary(OpenConditionSchema, entry));
}
