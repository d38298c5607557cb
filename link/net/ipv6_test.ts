// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { onesSum } from "./ipv6.ts";

/** The definition of RFC 1071, one byte at a time. */
function byDefinition(bytes: Uint8Array, more: number): number {
  const sum = bytes.reduce((sum, byte, i) => sum + byte * (i % 2 === 0 ? 256 : 1), more);
  return sum === 0 ? 0 : (sum - 1) % 0xffff + 1;
}

Deno.test(`onesSum() is right for any length and alignment (BATUTA_SEED=${SEED})`, () => {
  const random = seededRandom(SEED);
  const noise = Uint8Array.from({ length: 65_600 }, () => 256 * random());
  for (const memory of [noise, new Uint8Array(65_600).fill(0xff), new Uint8Array(65_600)]) {
    for (const length of [0, 1, 33, 255, 256, 257, 262, 263, 1272, 65_567]) {
      const packet = memory.subarray(length % 7);
      const more = length % 2 * 65_541;
      assert.equal(
        onesSum(packet, 8, 8 + length, more),
        byDefinition(packet.subarray(8, 8 + length), more),
      );
    }
  }
});
