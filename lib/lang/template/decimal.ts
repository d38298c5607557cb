// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats floating-point numbers as Go does, rounding the exact value half to even. @module */

/** Digits without trailing zeros, and the position of the decimal point: `0.d1d2… × 10^point`. */
interface Digits {
  readonly digits: string;
  readonly point: number;
}

const view = new DataView(new ArrayBuffer(8));

/** A positive number as `mantissa × 2^exponent`. */
function parts(value: number): { readonly mantissa: bigint; readonly exponent: number } {
  view.setFloat64(0, value);
  const bits = view.getBigUint64(0);
  const exponent = Number((bits >> 52n) & 0x7ffn);
  const fraction = bits & 0xfffffffffffffn;
  return exponent === 0
    ? { mantissa: fraction, exponent: -1074 }
    : { mantissa: fraction | 1n << 52n, exponent: exponent - 1075 };
}

/** A positive number times `10^scale` as a whole number, rounded half to even. */
function scaled(value: number, scale: number): bigint {
  const { mantissa, exponent } = parts(value);
  let numerator = mantissa;
  let denominator = 1n;
  if (scale >= 0) numerator *= 10n ** BigInt(scale);
  else denominator *= 10n ** BigInt(-scale);
  if (exponent >= 0) numerator <<= BigInt(exponent);
  else denominator <<= BigInt(-exponent);
  const quotient = numerator / denominator;
  const twice = (numerator % denominator) * 2n;
  const roundsUp = twice > denominator || (twice === denominator && quotient % 2n === 1n);
  return roundsUp ? quotient + 1n : quotient;
}

/** The shortest digit string that uniquely identifies a number. */
function shortest(value: number): Digits {
  if (value === 0) return { digits: "", point: 0 };
  const [mantissa = "", exponent = ""] = value.toExponential().split("e");
  return { digits: mantissa.replace(".", ""), point: Number(exponent) + 1 };
}

/** Rounds a positive number to `count` significant digits. */
function significant(value: number, count: number): Digits {
  if (value === 0) return { digits: "", point: 0 };
  const { point } = shortest(value);
  const text = scaled(value, count - point).toString();
  // Rounding can add a digit: 9.99 becomes 10.0.
  return { digits: text.replace(/0+$/, ""), point: point + text.length - count };
}

function exponential(digits: string, exponent: number, places: number): string {
  const padded = digits.padEnd(places + 1, "0");
  const fraction = places === 0 ? "" : `.${padded.slice(1, places + 1)}`;
  const size = String(Math.abs(exponent)).padStart(2, "0");
  return `${padded.charAt(0)}${fraction}e${exponent < 0 ? "-" : "+"}${size}`;
}

function fixed(value: number, places: number): string {
  const text = scaled(value, places).toString().padStart(places + 1, "0");
  const whole = text.slice(0, text.length - places);
  return places === 0 ? whole : `${whole}.${text.slice(text.length - places)}`;
}

function plain({ digits, point }: Digits): string {
  if (digits === "") return "0";
  if (point <= 0) return `0.${"0".repeat(-point)}${digits}`;
  if (digits.length <= point) return digits.padEnd(point, "0");
  return `${digits.slice(0, point)}.${digits.slice(point)}`;
}

function general(value: number, precision: number | undefined): string {
  const count = precision === undefined ? undefined : Math.max(precision, 1);
  const rounded = count === undefined ? shortest(value) : significant(value, count);
  const { digits, point } = rounded;
  const length = digits.length;
  let limit = count ?? 6;
  if (count !== undefined && limit > length && length >= point) limit = length;
  const exponent = value === 0 ? 0 : point - 1;
  return exponent < -4 || exponent >= limit && value !== 0
    ? exponential(digits, exponent, Math.max(length - 1, 0))
    : plain(rounded);
}

/**
 * Formats the absolute value of a number.
 *
 * @param form As the verbs of `printf`: `e` with an exponent, `f` without, `g` whichever is shorter.
 * @param precision Digits after the point, or significant digits for `g`. Default: as needed.
 */
export function formatFloat(value: number, form: "e" | "f" | "g", precision?: number): string {
  const size = Math.abs(value);
  if (Number.isNaN(value)) return "NaN";
  if (size === Infinity) return "Inf";
  if (form === "g") return general(size, precision);
  if (form === "f") return precision === undefined ? plain(shortest(size)) : fixed(size, precision);
  const { digits, point } = precision === undefined
    ? shortest(size)
    : significant(size, precision + 1);
  const places = precision ?? Math.max(digits.length - 1, 0);
  return exponential(digits, size === 0 ? 0 : point - 1, places);
}

/** Formats the absolute value with a binary exponent: `0x1.8p+01` (`x`) or `3p-1` (`b`). */
export function formatBits(value: number, form: "x" | "b", precision?: number): string {
  const size = Math.abs(value);
  if (!Number.isFinite(size)) return formatFloat(value, "g");
  let { mantissa, exponent } = parts(size);
  if (form === "b") return `${mantissa}p${exponent < 0 ? "-" : "+"}${Math.abs(exponent)}`;
  if (mantissa === 0n) exponent = -52;
  // Normalize to one bit before the point and 52 after it.
  for (; mantissa !== 0n && mantissa < 1n << 52n; exponent--) mantissa <<= 1n;
  if (precision !== undefined && precision < 13) {
    const cut = BigInt(52 - 4 * precision);
    const rest = mantissa & (1n << cut) - 1n;
    const half = 1n << cut - 1n;
    mantissa >>= cut;
    if (rest > half || (rest === half && mantissa % 2n === 1n)) mantissa++;
    mantissa <<= cut;
    if (mantissa >= 1n << 53n) {
      mantissa >>= 1n;
      exponent++;
    }
  }
  const digits = (mantissa & (1n << 52n) - 1n).toString(16).padStart(13, "0");
  const places = precision === undefined
    ? digits.replace(/0+$/, "")
    : digits.slice(0, precision).padEnd(precision, "0");
  const power = exponent + 52;
  return `0x${mantissa >> 52n}${places === "" ? "" : `.${places}`}` +
    `p${power < 0 ? "-" : "+"}${String(Math.abs(power)).padStart(2, "0")}`;
}
