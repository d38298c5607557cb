// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads single fields by number, where the contract's schemas would take half of the first load. @module */

import { BinaryReader } from "@bufbuild/protobuf/wire";
import type { Undecoded } from "./api.ts";

/** A reader at the value of a field of the spec; none where the field has its default. */
export function seek({ protoSpec }: Undecoded, field: number): BinaryReader | undefined {
  for (const reader = new BinaryReader(protoSpec); reader.pos < reader.len;) {
    const [number, wireType] = reader.tag();
    if (number === field) return reader;
    reader.skip(wireType);
  }
}
