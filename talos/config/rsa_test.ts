// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { checkPrimeSync, createPrivateKey, createPublicKey, sign, verify } from "node:crypto";
import { generateKey, keyToPem } from "./keys.ts";
import { keyOfPrimes, sieve } from "./rsa.ts";

function decode(text = ""): bigint {
  return BigInt(`0x${Uint8Array.fromBase64(text, { alphabet: "base64url" }).toHex()}`);
}

Deno.test("generateKey() makes an RSA key of two primes whose parts agree", async () => {
  const key = createPrivateKey(await keyToPem(await generateKey("rsa-4096")));
  const jwk = key.export({ format: "jwk" });
  const [p, q] = [decode(jwk.p), decode(jwk.q)];
  assert.ok(checkPrimeSync(p) && checkPrimeSync(q));
  assert.deepEqual([p, q, p * q].map((one) => one.toString(2).length), [2048, 2048, 4096]);
  assert.equal(decode(jwk.n), p * q);
  assert.equal(decode(jwk.dp) * 65_537n % (p - 1n), 1n);
  assert.equal(decode(jwk.dq) * 65_537n % (q - 1n), 1n);
  assert.equal(decode(jwk.qi) * q % p, 1n);
  const text = Uint8Array.of(1, 2, 3);
  assert.ok(verify("sha256", text, createPublicKey(key), sign("sha256", text, key)));
  assert.equal(keyOfPrimes(p, p + 2n), undefined, "too near");
  assert.equal(keyOfPrimes(p, q - q % 65_537n + 1n), undefined, "the exponent has no inverse");
});

Deno.test("sieve() leaves exactly what no divisor divides", () => {
  const divisors = [3, 5, 7, 4093, 65_537];
  for (const start of [105n, 65_001n, (1n << 200n) + 1n]) {
    const expected = Array.from({ length: 4096 }, (_, at) => start + BigInt(2 * at))
      .filter((number) => divisors.every((divisor) => number % BigInt(divisor) !== 0n));
    assert.deepEqual([...sieve(start, divisors)], expected);
  }
});
