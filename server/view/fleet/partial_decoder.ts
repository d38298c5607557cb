// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decodes some fields of a protobuf message and skips the others, because decoding the hardware of
 * 10,000 machines takes seconds.
 *
 * @module
 */

import {
  create,
  type DescField,
  type DescMessage,
  type MessageShape,
  ScalarType,
} from "@bufbuild/protobuf";
import { BYTES, ProtoReader, VARINT } from "../../../lib/cosi/state/proto_bytes.ts";

/**
 * The fields to decode. A `word` is a string that many messages share. Strings, lists of strings,
 * booleans, enums and nested messages are supported.
 */
export type Fields<M> = {
  readonly [Name in keyof M]?: NonNullable<M[Name]> extends { $typeName: string }
    ? Fields<NonNullable<M[Name]>>
    : true | "word";
};

type Values = Record<string, unknown>;
type ReadField = (reader: ProtoReader, last: unknown) => unknown;

/** Creates a decoder. The other fields have their default values, which results share. */
export function partialDecoder<S extends DescMessage>(
  schema: S,
  fields: Fields<MessageShape<S>>,
): (bytes: Uint8Array) => MessageShape<S> {
  const read = messageReader(schema, fields);
  return (bytes) => read(new ProtoReader(bytes), undefined) as MessageShape<S>;
}

function messageReader(schema: DescMessage, fields: object): ReadField {
  const defaults: Values = create(schema);
  const byTag = new Map<number, { name: string; read: ReadField }>();
  for (const [name, how] of Object.entries(fields)) {
    const field = schema.field[name];
    const found = field && fieldReader(field, how);
    if (!found) throw new Error(`Cannot decode the field "${name}" of ${schema.typeName}`);
    byTag.set(field.number << 3 | found[0], { name, read: found[1] });
  }
  return (reader, last) => {
    const values = last as Values | undefined ?? { ...defaults };
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      const field = byTag.get(tag);
      if (field === undefined) reader.skip(tag);
      else values[field.name] = field.read(reader, values[field.name]);
    }
    return values;
  };
}

function fieldReader(
  field: DescField,
  how: true | "word" | object,
): [wireType: number, ReadField] | undefined {
  const { fieldKind, scalar, oneof } = field;
  if (oneof !== undefined || fieldKind === "map") return undefined;
  if (fieldKind === "list") {
    return scalar === ScalarType.STRING
      ? [BYTES, (reader, last) => (last as string[]).concat(reader.string())]
      : undefined;
  }
  if (fieldKind === "enum") return [VARINT, (reader) => reader.varint()];
  if (scalar === ScalarType.BOOL) return [VARINT, (reader) => reader.varint() !== 0];
  if (scalar === ScalarType.STRING) {
    return [BYTES, how === "word" ? (reader) => reader.word() : (reader) => reader.string()];
  }
  if (fieldKind !== "message" || typeof how !== "object") return undefined;
  const read = messageReader(field.message, how);
  return [BYTES, (reader, last) => {
    const outer = reader.enter();
    const values = read(reader, last);
    reader.leave(outer);
    return values;
  }];
}
