// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the parts of a protobuf message that its schema does not describe. @module */

import type { DescField, DescMessage, Message } from "@bufbuild/protobuf";

/** A field that a newer peer has set. */
export interface UnknownField {
  /** The path of the message that has the field, without list indexes and map keys. */
  readonly parent: string;
  readonly number: number;
  /** The encoded value. */
  readonly data: Uint8Array;
}

function messagesIn(message: Message, field: DescField): readonly Message[] {
  const value = Reflect.get(message, (field.oneof ?? field).localName);
  if (field.oneof !== undefined) return value?.case === field.localName ? [value.value] : [];
  if (field.fieldKind === "message") return value === undefined ? [] : [value];
  return Object.values(value);
}

/**
 * Lists the unknown fields of a message and of the messages in it. A field with its default value
 * requests nothing, and neither does a reserved one, which older peers may still send.
 */
export function listUnknownFields(
  desc: DescMessage,
  message: Message,
  path: string,
): UnknownField[] {
  const { reservedRange } = desc.proto;
  const own = (message.$unknown ?? [])
    .filter(({ no }) => !reservedRange.some(({ start, end }) => start <= no && no < end))
    .filter(({ data }) => data.some((byte) => byte !== 0))
    .map(({ no, data }) => ({ parent: path, number: no, data }));
  const nested = desc.fields.flatMap((field) => {
    const inner = field.message;
    // Some well-known types are unwrapped into plain values, and none of them gains fields.
    if (inner === undefined || inner.typeName.startsWith("google.protobuf.")) return [];
    return messagesIn(message, field).flatMap((each) =>
      listUnknownFields(inner, each, `${path}.${field.localName}`)
    );
  });
  return own.concat(nested);
}

/** Says what is wrong with a field, worded to follow the path of its message. */
export function describeUnknownField({ number }: UnknownField): string {
  return `has a field with the number ${number}, which this server does not know and would ` +
    "ignore; leave it unset, or upgrade the server";
}
