// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Adds the machine's name to proxied Talos replies without decoding them. Concatenated protobuf
 * messages are merged, and the name is in field 1 of every Talos reply.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { CodedError } from "../../../lib/base/errors.ts";
import { EmptySchema } from "../../../proto/gen/talos/common_pb.ts";
import { encodeMessage } from "../../../lib/rpc/grpc/service.ts";
import { statusOfErrorCode } from "../../../lib/rpc/grpc/status.ts";

/** Adds the machine name to a streamed message. */
export function nameMessage(message: Uint8Array, hostname: string): Uint8Array {
  return Buffer.concat([message, encodeMessage(EmptySchema, { metadata: { hostname } })]);
}

/** Adds the machine name to each message of a list reply. */
export function nameList(reply: Uint8Array, hostname: string): Uint8Array {
  const reader = new BinaryReader(reply);
  const items: Uint8Array[] = [];
  try {
    while (reader.pos < reader.len) {
      const [field, type] = reader.tag();
      if (field !== 1 || type !== WireType.LengthDelimited) reader.skip(type, field);
      else items.push(asList(nameMessage(reader.bytes(), hostname)));
    }
  } catch (cause) {
    throw new CodedError("internal", `Cannot read the reply of machine "${hostname}"`, { cause });
  }
  return Buffer.concat(items);
}

/** Builds the reply message for a machine whose call failed. */
export function failureMessage({ code, message }: CodedError, hostname: string): Uint8Array {
  const status = { code: statusOfErrorCode(code), message };
  return encodeMessage(EmptySchema, { metadata: { hostname, error: message, status } });
}

/** Wraps one message in a list reply. */
export function asList(message: Uint8Array): Uint8Array {
  return new BinaryWriter().tag(1, WireType.LengthDelimited).bytes(message).finish();
}
