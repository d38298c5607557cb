// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { openLibsodium } from "./cipher_native.ts";
import { dh, publicKeyOfPrivate, RUNTIME_CURVE } from "./x25519.ts";

// RFC 7748 section 6.1.
const [PRIVATE, PUBLIC, PEER, SECRET] = [
  "77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a",
  "8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a",
  "de9edb7d7b7dc1b4d35b61c2ece435373f8343c85b78674dadfc7e146f882b4f",
  "4a5d9d5ba4ce2de1728e3bf480350f25e07e21c947d19e3376f09b3c1e161742",
] as const;

const LOW_ORDER = ["00", "01", "e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800"];

const key = (hex: string): Uint8Array => Uint8Array.fromHex(hex.padEnd(64, "0"));

for (
  const [name, curve] of Object.entries({ runtime: RUNTIME_CURVE, native: openLibsodium()?.curve })
) {
  Deno.test(
    `${name} X25519 follows RFC 7748, and refuses low-order points`,
    { ignore: !curve },
    () => {
      assert.ok(curve);
      assert.equal(curve.publicKeyOf(key(PRIVATE)).toHex(), PUBLIC);
      assert.equal(curve.dh(key(PRIVATE), key(PEER))?.toHex(), SECRET);
      for (const point of LOW_ORDER) assert.equal(curve.dh(key(PRIVATE), key(point)), undefined);
    },
  );
}

Deno.test("a key of another size never reaches the library", () => {
  assert.throws(() => publicKeyOfPrivate(new Uint8Array(31)), RangeError);
  assert.throws(() => dh(new Uint8Array(31), key(PEER)), RangeError);
  assert.throws(() => dh(key(PRIVATE), new Uint8Array(33)), RangeError);
});
