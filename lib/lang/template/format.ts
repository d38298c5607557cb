// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats template values as Go's `fmt` package does, including `printf`. @module */

import { formatBits, formatFloat } from "./decimal.ts";
import { type Flags, noFlags, readFormat } from "./printf_format.ts";
import { quote } from "./quoting.ts";
import { bytesOf, isList, sortedKeys, TypedInteger, typeName, type Value } from "./values.ts";

/** A value as `%v` shows it. */
export function formatValue(value: Value): string {
  if (typeof value === "string") return value;
  return formatOne("v", noFlags(), value, 0);
}

/** Implements `fmt.Sprintf`. As in Go, format errors appear in the output. */
export function sprintf(format: string, values: readonly Value[]): string {
  return readFormat(format, values).map((part) => {
    if ("text" in part) return part.text;
    const { verb, flags, value } = part;
    if (verb === "extra") {
      return value === null ? "<nil>" : `${typeName(value)}=${formatValue(value)}`;
    }
    return formatOne(verb, flags, value, 0);
  }).join("");
}

/** Implements `fmt.Sprint`: adds a space between two operands if neither is a string. */
export function sprint(values: readonly Value[]): string {
  return values.map((value, index) => {
    const isApart = index > 0 && typeof value !== "string" && typeof values[index - 1] !== "string";
    return (isApart ? " " : "") + formatValue(value);
  }).join("");
}

function formatOne(verb: string, flags: Flags, value: Value, depth: number): string {
  if (verb === "T") return pad(typeName(value), flags);
  if (value === null) {
    if (depth > 0) return flags.asGo ? "interface {}(nil)" : "<nil>";
    return verb === "v" ? pad("<nil>", flags) : `%!${verb}(<nil>)`;
  }
  const shown = value instanceof TypedInteger
    ? formatInteger(verb, flags, value.value, value)
    : typeof value === "object"
    ? formatMany(verb, flags, value, depth)
    : formatScalar(verb, flags, value);
  if (shown !== undefined) return shown;
  return `%!${verb}(${typeName(value)}=${formatOne("v", flags, value, 0)})`;
}

/** Returns `undefined` if the type does not support the verb. */
function formatScalar(
  verb: string,
  flags: Flags,
  value: boolean | string | bigint | number,
): string | undefined {
  switch (typeof value) {
    case "boolean":
      return verb === "t" || verb === "v" ? pad(String(value), flags) : undefined;
    case "bigint":
      return formatInteger(verb, flags, value, value);
    case "number":
      return formatFraction(verb, flags, value);
    case "string":
      return formatText(verb, flags, value);
  }
}

/** Formats a list or a map by applying the verb to each element. */
function formatMany(
  verb: string,
  flags: Flags,
  value: Exclude<Value, null | boolean | string | bigint | number | TypedInteger>,
  depth: number,
): string {
  const one = (element: Value): string => formatOne(verb, flags, element, depth + 1);
  const elements = isList(value)
    ? value.map(one)
    : sortedKeys(value).map((key) => `${one(key)}:${one(value[key] ?? null)}`);
  if (flags.asGo) return `${typeName(value)}{${elements.join(", ")}}`;
  return `${isList(value) ? "" : "map"}[${elements.join(" ")}]`;
}

function pad(text: string, { width = 0, minus, zero }: Flags): string {
  const missing = width - Array.from(text).length;
  if (missing <= 0) return text;
  if (minus) return text + " ".repeat(missing);
  return (zero ? "0" : " ").repeat(missing) + text;
}

function formatText(verb: string, flags: Flags, value: string): string | undefined {
  const { precision, sharp, plus, asGo } = flags;
  const shown = precision === undefined ? value : Array.from(value).slice(0, precision).join("");
  switch (verb) {
    case "v":
      return pad(asGo ? quote(value) : shown, flags);
    case "s":
      return pad(shown, flags);
    case "q": {
      // deno-lint-ignore no-control-regex -- a raw text takes tabs, but no other control character.
      const isRaw = sharp && !/[`\x00-\x08\x0a-\x1f\x7f\ufeff]/.test(shown);
      return pad(isRaw ? `\`${shown}\`` : quote(shown, '"', plus), flags);
    }
    case "x":
    case "X":
      return pad(hexOf(value, flags, verb === "X"), flags);
    default:
      return undefined;
  }
}

function hexOf(value: string, { precision, sharp, space }: Flags, isUpper: boolean): string {
  const bytes = Array.from(bytesOf(value).subarray(0, precision), (byte) => {
    const text = byte.toString(16).padStart(2, "0");
    return isUpper ? text.toUpperCase() : text;
  });
  if (bytes.length === 0) return "";
  const prefix = sharp ? (isUpper ? "0X" : "0x") : "";
  return space ? bytes.map((byte) => prefix + byte).join(" ") : prefix + bytes.join("");
}

const BASES: Readonly<Record<string, number>> = { v: 10, d: 10, b: 2, o: 8, O: 8, x: 16, X: 16 };

function formatInteger(
  verb: string,
  flags: Flags,
  value: bigint,
  typed: Value,
): string | undefined {
  const character = value >= 0n && value <= 0x10ffffn && !(value >= 0xd800n && value < 0xe000n)
    ? String.fromCodePoint(Number(value))
    : "\ufffd";
  if (verb === "c") return pad(character, flags);
  if (verb === "q") return pad(quote(character, "'", flags.plus), flags);
  if (verb === "U") {
    const digits = BigInt.asUintN(64, value).toString(16).toUpperCase();
    const code = `U+${digits.padStart(Math.max(flags.precision ?? 4, 4), "0")}`;
    const isShown = flags.sharp && quote(character) === `"${character}"` && character !== "\ufffd";
    return pad(isShown ? `${code} '${character}'` : code, { ...flags, zero: false });
  }
  const base = BASES[verb];
  if (base === undefined) return undefined;
  const isByte = typed instanceof TypedInteger && typed.type === "uint8" && flags.asGo;
  if (isByte) return pad(`0x${value.toString(16)}`, flags);
  return digitsOf(verb, flags, value, base);
}

function digitsOf(verb: string, flags: Flags, value: bigint, base: number): string {
  const { precision, zero, minus, width, plus, space, sharp } = flags;
  const withSpaces = { ...flags, zero: false };
  if (precision === 0 && value === 0n) return pad("", withSpaces);
  const sign = value < 0n ? "-" : plus ? "+" : space ? " " : "";
  const least = precision ?? (zero && !minus && width !== undefined ? width - sign.length : 0);
  let digits = (value < 0n ? -value : value).toString(base).padStart(least, "0");
  if (verb === "X") digits = digits.toUpperCase();
  if (sharp) {
    if (base === 2) digits = `0b${digits}`;
    if (base === 8 && !digits.startsWith("0")) digits = `0${digits}`;
    if (base === 16) digits = `0${verb}${digits}`;
  }
  return pad(sign + (verb === "O" ? `0o${digits}` : digits), withSpaces);
}

const FORMS: Readonly<Record<string, "e" | "f" | "g" | "x" | "b">> = {
  v: "g",
  g: "g",
  G: "g",
  e: "e",
  E: "e",
  f: "f",
  F: "f",
  x: "x",
  X: "x",
  b: "b",
};

function formatFraction(verb: string, flags: Flags, value: number): string | undefined {
  const form = FORMS[verb];
  if (form === undefined) return undefined;
  const size = sizeOf(form, flags, value, verb !== "X");
  const shown = /[EGX]/.test(verb) ? size.toUpperCase() : size;
  const isNegative = value < 0 || Object.is(value, -0);
  const sign = isNegative ? "-" : flags.plus ? "+" : flags.space ? " " : "";
  const { zero, minus, width } = flags;
  if (!Number.isFinite(value)) {
    const always = value === Infinity && flags.plus ? "+" : sign;
    return pad(always + shown, { ...flags, zero: false });
  }
  if (!zero || minus || width === undefined) return pad(sign + shown, flags);
  return sign + shown.padStart(width - sign.length, "0");
}

function sizeOf(
  form: "e" | "f" | "g" | "x" | "b",
  { precision, sharp }: Flags,
  value: number,
  hasLeast: boolean,
): string {
  if (form === "b") return formatBits(value, form);
  if (form === "x") {
    const size = formatBits(value, form, precision);
    return sharp ? withAllDigits(size, "p", hasLeast ? precision ?? 6 : 0) : size;
  }
  const size = formatFloat(value, form, precision ?? (form === "g" ? undefined : 6));
  return sharp ? withAllDigits(size, "e", form === "g" ? precision ?? 6 : 0) : size;
}

/**
 * The `#` flag: always prints a decimal point, and pads with zeros to `count` significant digits.
 */
function withAllDigits(text: string, mark: "e" | "p", count: number): string {
  if (!/^[0-9]/.test(text)) return text;
  const [size = "", exponent] = text.split(mark);
  const digits = size.replace(".", "").replace(/^0+/, "").length + (size === "0" ? 1 : 0);
  const pointed = size.includes(".") ? size : `${size}.`;
  const zeros = "0".repeat(Math.max(count - digits, 0));
  return pointed + zeros + (exponent === undefined ? "" : `${mark}${exponent}`);
}
