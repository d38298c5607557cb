// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { nextTimerTick } from "../../lib/base/tick.ts";
import { MacVerifier } from "./mac_verifier.ts";
import { mac } from "./primitives.ts";

Deno.test(`MacVerifier gives the same results with WebAssembly (BATUTA_SEED=${SEED})`, async () => {
  const random = seededRandom(SEED);
  const bytes = (length: number): Uint8Array => Uint8Array.from({ length }, () => random() * 256);
  const key = bytes(32);
  const verifier = new MacVerifier(key);
  const verifyAllLengths = (): void => {
    for (let length = 0; length <= 200; length++) {
      // A received message is a view into a larger buffer.
      const message = bytes(length + 3).subarray(3);
      const hint = `length ${length}`;
      assert.equal(verifier.verify(message, mac(key, message)), true, hint);
      assert.equal(verifier.verify(message, mac(bytes(32), message)), false, hint);
      assert.equal(verifier.verify(message, mac(key, bytes(length + 1))), false, hint);
    }
  };

  verifyAllLengths();
  assert.equal(verifier.isAccelerated, false);
  verifyAllLengths();
  const deadline = AbortSignal.timeout(60_000);
  while (!verifier.isAccelerated) {
    deadline.throwIfAborted();
    await nextTimerTick();
  }
  verifyAllLengths();
});
