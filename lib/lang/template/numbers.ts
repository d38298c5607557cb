// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses number literals in Go templates. @module */

import { unquote } from "./quoting.ts";

/** A number literal and, if its value is integral, the same value as an int. */
export interface NumberConstant {
  readonly value: bigint | number;
  readonly integer: bigint | undefined;
}

const MAX_INT = 2n ** 63n - 1n;
const MIN_INT = -(2n ** 63n);

/** Parses `1`, `0x1F`, `017`, `1_000`, `1.5` or `1e3`. Returns an error message for other text. */
export function readNumber(text: string): NumberConstant | string {
  const [, sign = "", digits = ""] = /^([+-]?)(.*)$/s.exec(text) ?? [];
  const integer = readInteger(digits);
  if (integer !== undefined) {
    const value = sign === "-" ? -integer : integer;
    if (value > MAX_INT || value < MIN_INT) return "an integer does not fit into 64 bits";
    return { value, integer: value };
  }
  if (/^0[xX]/.test(digits) || !areUnderscoresRight(digits)) return "invalid number";
  const value = Number(sign + digits.replaceAll("_", ""));
  if (Number.isNaN(value) || !Number.isFinite(value)) return "invalid number";
  return { value, integer: Number.isSafeInteger(value) ? BigInt(value) : undefined };
}

function readInteger(digits: string): bigint | undefined {
  if (!areUnderscoresRight(digits)) return undefined;
  const plain = digits.replaceAll("_", "").toLowerCase();
  if (/^0[xbo]/.test(plain)) {
    return /^0(?:x[0-9a-f]+|b[01]+|o[0-7]+)$/.test(plain) ? BigInt(plain) : undefined;
  }
  if (/^0[0-7]+$/.test(plain)) return BigInt(`0o${plain.slice(1)}`);
  return /^(?:0|[1-9][0-9]*)$/.test(plain) ? BigInt(plain) : undefined;
}

/** An underscore is valid only between two digits, or after a base prefix such as `0x`. */
function areUnderscoresRight(digits: string): boolean {
  return !digits.includes("_") || /^(?:0[xXbBoO])?_?[0-9a-fA-F]+(?:_[0-9a-fA-F]+)*$/.test(digits) &&
      !digits.startsWith("_");
}

/** The code point of a character literal; `undefined` unless it has exactly one character. */
export function readCharacter(inner: string): bigint | undefined {
  const text = unquote(inner, "'");
  if (text === undefined || Array.from(text).length !== 1) return undefined;
  return BigInt(text.codePointAt(0) ?? 0);
}
