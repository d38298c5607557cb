// SPDX-License-Identifier: AGPL-3.0-or-later

/** Identifiers that sort by the millisecond in which they were made. @module */

const DIGITS = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";

/** Creates a ULID. It uses five bits from each of the 16 random bytes. */
export function newUlid(
  nowMs = Date.now(),
  random: Uint8Array = crypto.getRandomValues(new Uint8Array(16)),
): string {
  const time = [...nowMs.toString(32).padStart(10, "0")].map((digit) => parseInt(digit, 32));
  return [...time, ...random].map((value) => DIGITS[value & 31]).join("");
}
