// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { blake2s } from "@noble/hashes/blake2.js";
import { hkdf } from "@noble/hashes/hkdf.js";
import { pattern } from "../testing.ts";
import { loadWasmHash } from "./blake2s.ts";

Deno.test("the WebAssembly BLAKE2s gives the same hashes and keys as noble's", async () => {
  const wasm = await loadWasmHash();
  const salt = blake2s(pattern(1));
  for (const size of [0, 1, 32, 64, 65, 200]) {
    const input = pattern(size);
    assert.deepEqual(wasm(input), blake2s(input));
    for (const length of [32, 64, 96]) {
      assert.deepEqual(
        hkdf(wasm, input, salt, undefined, length),
        hkdf(blake2s, input, salt, undefined, length),
      );
    }
  }
});
