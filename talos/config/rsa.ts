// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * RSA keys of 4096 bit.
 *
 * The runtime's own generators take seconds. Here a sieve leaves every twelfth odd number to be
 * tested; whether a number is prime is still the runtime's verdict.
 *
 * @module
 */

import { checkPrimeSync } from "node:crypto";

const PRIME_BITS = 2048;
const EXPONENT = 65_537n;

/** Beyond this a divisor costs more than the exponentiations that it saves. */
const SIEVE_BOUND = 1 << 20;

/** Odd numbers after one random start; one in 710 is prime. */
const WINDOW = 4096;

/** Rounds of Miller-Rabin; random numbers of this size need no more. */
const CHECKS = 4;

/** Makes a key; holds its thread for about a second. */
export function makeRsaKey(): JsonWebKey {
  const divisors = oddPrimesBelow(SIEVE_BOUND);
  while (true) {
    const key = keyOfPrimes(randomPrime(divisors), randomPrime(divisors));
    if (key !== undefined) return key;
  }
}

/** The key of two primes, unless they make a weak one or none. */
export function keyOfPrimes(p: bigint, q: bigint): JsonWebKey | undefined {
  if (p < q) return keyOfPrimes(q, p);
  if (p - q <= 1n << BigInt(PRIME_BITS - 100)) return undefined;
  const order = (p - 1n) * (q - 1n) / euclid(q - 1n, p - 1n).divisor;
  const { divisor, inverse: d } = euclid(EXPONENT, order);
  if (divisor !== 1n || d <= 1n << BigInt(PRIME_BITS)) return undefined;
  return {
    kty: "RSA",
    n: encode(p * q),
    e: encode(EXPONENT),
    d: encode(d),
    p: encode(p),
    q: encode(q),
    dp: encode(d % (p - 1n)),
    dq: encode(d % (q - 1n)),
    qi: encode(euclid(q, p).inverse),
  };
}

function randomPrime(divisors: readonly number[]): bigint {
  while (true) {
    const random = BigInt(`0x${crypto.getRandomValues(new Uint8Array(PRIME_BITS / 8)).toHex()}`);
    // With the two highest bits set, the product of two has the full length.
    const start = random | 3n << BigInt(PRIME_BITS - 2) | 1n;
    for (const candidate of sieve(start, divisors)) {
      if (candidate >> BigInt(PRIME_BITS) !== 0n) break;
      if (passesFermat(candidate) && checkPrimeSync(candidate, { checks: CHECKS })) {
        return candidate;
      }
    }
  }
}

/** The odd numbers from an odd start on that none of the divisors divides. */
export function* sieve(start: bigint, divisors: readonly number[]): Generator<bigint> {
  const struck = new Uint8Array(WINDOW);
  for (const divisor of divisors) {
    const gap = (divisor - Number(start % BigInt(divisor))) % divisor;
    const first = (gap % 2 === 0 ? gap : gap + divisor) / 2;
    for (let at = first; at < WINDOW; at += divisor) struck[at] = 1;
  }
  for (let at = 0; at < WINDOW; at++) if (struck[at] === 0) yield start + BigInt(2 * at);
}

function oddPrimesBelow(bound: number): number[] {
  const struck = new Uint8Array(bound);
  const primes: number[] = [];
  for (let number = 3; number < bound; number += 2) {
    if (struck[number] === 1) continue;
    primes.push(number);
    for (let at = number * number; at < bound; at += 2 * number) struck[at] = 1;
  }
  return primes;
}

/** Whether 2^n is 2 modulo n, as for every prime; a third of what the runtime takes to say no. */
function passesFermat(n: bigint): boolean {
  let power = 1n;
  // A factor of 1 or 2 instead of a branch on the bits of a secret.
  for (const bit of n.toString(2)) power = power * power * (BigInt(bit) + 1n) % n;
  return power === 2n;
}

/** The greatest common divisor and, where that is 1, the inverse of the value. */
function euclid(value: bigint, modulus: bigint): { divisor: bigint; inverse: bigint } {
  let [divisor, rest, inverse, next] = [modulus, value, 0n, 1n];
  while (rest !== 0n) {
    const times = divisor / rest;
    [divisor, rest, inverse, next] = [rest, divisor - times * rest, next, inverse - times * next];
  }
  return { divisor, inverse: (inverse + modulus) % modulus };
}

function encode(value: bigint): string {
  const hex = value.toString(16);
  return Uint8Array.fromHex(hex.length % 2 === 0 ? hex : `0${hex}`)
    .toBase64({ alphabet: "base64url", omitPadding: true });
}
