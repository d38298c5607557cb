// SPDX-License-Identifier: AGPL-3.0-or-later

import { throws } from "node:assert/strict";
import { ListValueSchema } from "@bufbuild/protobuf/wkt";
import { limitItems } from "./item_limit.ts";

Deno.test("limitItems() refuses a long list without decoding its items", () => {
  // Each item is one byte that is no valid message.
  const listOf = (length: number) => Uint8Array.from(Array(length).fill([0x0a, 1, 0xff]).flat());
  limitItems(ListValueSchema, listOf(3), 3);
  throws(() => limitItems(ListValueSchema, listOf(4), 3), /"values" has too many items.* is 3/);
});
