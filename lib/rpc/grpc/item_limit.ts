// SPDX-License-Identifier: AGPL-3.0-or-later

/** Counts the items of a request's lists, which costs far less than decoding them. @module */

import type { DescMessage } from "@bufbuild/protobuf";
import { BinaryReader } from "@bufbuild/protobuf/wire";
import { CodedError } from "../../base/errors.ts";

/** The error for a list with too many items. */
export function tooManyItems(name: string, limit: number): CodedError {
  const text = `Cannot read the request: "${name}" has too many items; the limit is ${limit}`;
  return new CodedError("invalidArgument", text);
}

/** Throws `invalidArgument` if a top-level field occurs more often than the limit. */
export function limitItems(desc: DescMessage, bytes: Uint8Array, limit: number): void {
  const number = findFrequentField(bytes, limit);
  if (number === undefined) return;
  const field = desc.fields.find((each) => each.number === number);
  throw tooManyItems(field?.jsonName ?? `field ${number}`, limit);
}

function findFrequentField(bytes: Uint8Array, limit: number): number | undefined {
  const reader = new BinaryReader(bytes);
  const counts = new Map<number, number>();
  try {
    while (reader.pos < reader.len) {
      const [number, wireType] = reader.tag();
      reader.skip(wireType, number);
      const count = (counts.get(number) ?? 0) + 1;
      if (count > limit) return number;
      counts.set(number, count);
    }
  } catch { /* The decoding reports invalid bytes. */ }
  return undefined;
}
