// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual, throws } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createCipheriv } from "node:crypto";
import { SEED } from "../../lib/base/testing_seed.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { loadCipher, open, sealInto } from "./cipher.ts";
import { openLibsodium } from "./cipher_native.ts";
import { loadWasmAead } from "./cipher_wasm.ts";

await loadCipher();

const random = seededRandom(SEED);
const bytes = (length: number) => Uint8Array.from({ length }, () => 256 * random());

function sealedByRuntime(key: Uint8Array, counter: number, text: Uint8Array, more: Uint8Array) {
  const nonce = Buffer.alloc(12);
  nonce.writeBigUInt64LE(BigInt(counter), 4);
  const cipher = createCipheriv("chacha20-poly1305", key, nonce, { authTagLength: 16 });
  if (more.length > 0) cipher.setAAD(more, { plaintextLength: text.length });
  return new Uint8Array(Buffer.concat([cipher.update(text), cipher.final(), cipher.getAuthTag()]));
}

for (
  const [build, aead] of [["wasm", await loadWasmAead()], [
    "native",
    openLibsodium()?.aead,
  ]] as const
) {
  const options = { ignore: aead === undefined };

  Deno.test(
    `${build} libsodium matches the runtime's cipher (BATUTA_SEED=${SEED})`,
    options,
    () => {
      ok(aead);
      for (const length of [...Array(140).keys(), 1279, 1280, 2048, 65_000]) {
        const [key, text, more] = [bytes(32), bytes(length), bytes(length % 2 * 32)];
        const counter = Math.floor(2 ** (52 * random()));
        const out = new Uint8Array(3 + length + 16).subarray(3);
        aead.seal(out, key, counter, text, more);
        deepStrictEqual(out, sealedByRuntime(key, counter, text, more));
        deepStrictEqual(aead.open(key, counter, out, more), text);
      }
    },
  );

  Deno.test(`${build} libsodium rejects any changed bit or counter`, options, () => {
    ok(aead);
    const [key, more] = [bytes(32), bytes(32)];
    const sealed = sealedByRuntime(key, 7, bytes(20), more);
    for (const part of [key, more, sealed]) {
      for (let bit = 0; bit < 8 * part.length; bit++) {
        const flip = () => part[bit >> 3] = (part[bit >> 3] ?? 0) ^ 1 << (bit & 7);
        flip();
        strictEqual(aead.open(key, 7, sealed, more), undefined);
        flip();
      }
    }
    strictEqual(aead.open(key, 8, sealed, more), undefined);
    strictEqual(aead.open(key, 7, sealed, more)?.length, 20);
  });

  Deno.test(
    `${build} libsodium keeps a decrypted message while it encrypts the reply`,
    options,
    () => {
      ok(aead);
      const [key, text, none] = [bytes(32), bytes(100), bytes(0)];
      const opened = aead.open(key, 0, sealedByRuntime(key, 0, text, none), none);
      aead.seal(new Uint8Array(116), key, 1, bytes(100), none);
      deepStrictEqual(opened, text);
    },
  );

  // Optimized code passes its arguments to a native function in another way.
  Deno.test(`${build} libsodium encrypts keepalives alike in a hot loop`, options, () => {
    ok(aead);
    const [key, none] = [bytes(32), bytes(0)];
    for (let counter = 0; counter < 50_000; counter++) {
      const out = new Uint8Array(16);
      aead.seal(out, key, counter, none, none);
      strictEqual(aead.open(key, counter, out, none)?.length, 0);
      if (counter % 5000 === 0) deepStrictEqual(out, sealedByRuntime(key, counter, none, none));
    }
  });
}

Deno.test("openLibsodium() passes over a missing library and one without the cipher", () => {
  strictEqual(openLibsodium(["libmissing.so.1", "libc.so.6"]), undefined);
});

Deno.test(
  "openLibsodium() loads nothing without the FFI permission",
  { permissions: "none" },
  () => {
    strictEqual(openLibsodium(), undefined);
  },
);

Deno.test("sealInto() and open() pass no buffer of a wrong size to libsodium", () => {
  const [key, text, out] = [bytes(32), bytes(20), new Uint8Array(39)];
  throws(() => sealInto(out, 4, key, 7, text), /20 bytes into 35 bytes/);
  throws(() => sealInto(out, 3, bytes(31), 7, text), /invalid length/);
  sealInto(out, 3, key, 7, text);
  deepStrictEqual(open(key, 7, out.subarray(3)), text);
  throws(() => open(bytes(31), 7, out.subarray(3)), /invalid length/);
  strictEqual(open(key, 7, out.subarray(3, 18)), undefined);
  strictEqual(open(key, 7, new Uint8Array(70_000)), undefined);
});
