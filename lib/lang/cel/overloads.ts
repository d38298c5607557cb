// SPDX-License-Identifier: AGPL-3.0-or-later

/** The argument and result types of CEL operators and functions. @module */

import { type CelType, scalar, type ScalarKind, showType } from "./cel_type.ts";

const NUMBERS: readonly ScalarKind[] = ["int", "uint", "double"];
const TIMES: readonly ScalarKind[] = ["duration", "timestamp"];
const ORDERED: readonly ScalarKind[] = [...NUMBERS, ...TIMES, "bool", "string", "bytes"];

/** Operators that take two values of the same ordered type and return `bool`. */
const COMPARISONS = ["_<_", "_<=_", "_>_", "_>=_"];
const ARITHMETIC: Readonly<Record<string, readonly ScalarKind[]>> = {
  "_+_": [...NUMBERS, "string", "bytes", "duration"],
  "_-_": [...NUMBERS, "duration"],
  "_*_": NUMBERS,
  "_/_": NUMBERS,
  "_%_": ["int", "uint"],
};

/** Other functions, as `name(types) -> type`. `.name` is a method of its first argument. */
const SIGNATURES = [
  "_&&_(bool,bool) -> bool",
  "_||_(bool,bool) -> bool",
  "!_(bool) -> bool",
  "@not_strictly_false(bool) -> bool",
  "-_(int) -> int",
  "-_(double) -> double",
  "_+_(timestamp,duration) -> timestamp",
  "_+_(duration,timestamp) -> timestamp",
  "_-_(timestamp,duration) -> timestamp",
  "_-_(timestamp,timestamp) -> duration",
  "matches(string,string) -> bool",
  ...["contains", "startsWith", "endsWith", "matches"].map((name) =>
    `.${name}(string,string) -> bool`
  ),
  ...["string", "bytes", "list", "map"].flatMap((type) => [
    `size(${type}) -> int`,
    `.size(${type}) -> int`,
  ]),
  "type(dyn) -> type",
  "dyn(dyn) -> dyn",
  "bool(string) -> bool",
  "bytes(string) -> bytes",
  "duration(string) -> duration",
  "timestamp(string) -> timestamp",
  "timestamp(int) -> timestamp",
  ...ORDERED.map((type) => `string(${type}) -> string`),
  ...NUMBERS.flatMap((to) => [...NUMBERS, "string"].map((from) => `${to}(${from}) -> ${to}`)),
  "int(timestamp) -> int",
  "int(duration) -> int",
  ...["Hours", "Minutes", "Seconds", "Milliseconds"].flatMap((part) =>
    TIMES.map((type) => `.get${part}(${type}) -> int`)
  ),
];

/** The argument types and the result type of a function. */
export interface Signature {
  readonly name: string;
  readonly types: readonly string[];
  readonly result: CelType;
}

/** Reads `name(types) -> type`. */
export function parseSignature(text: string): Signature {
  const [, name = "", types = "", result = ""] = /^(.+?)\((.*)\) -> (.+)$/.exec(text) ?? [];
  return { name, types: types.split(","), result: scalar(result as ScalarKind) };
}

/** Reads signatures; a function may have several. */
export function readSignatures(texts: readonly string[]): ReadonlyMap<string, Signature[]> {
  return Map.groupBy(texts.map(parseSignature), ({ name }) => name);
}

const FUNCTIONS = readSignatures(SIGNATURES);

function isEqual(left: CelType, right: CelType): boolean {
  if (left.kind === "dyn" || right.kind === "dyn") return true;
  if (left.kind !== right.kind) return false;
  if (left.kind === "map" && right.kind === "map") {
    return isEqual(left.key, right.key) && isEqual(left.of, right.of);
  }
  return !("of" in left && "of" in right) || isEqual(left.of, right.of);
}

/**
 * Returns the result type of a call.
 *
 * @param isMethod Whether the first type is that of the method's receiver.
 * @param own The environment's custom functions.
 * @throws Error When no function of this name takes these types.
 */
export function findResult(
  name: string,
  isMethod: boolean,
  types: readonly CelType[],
  own: ReadonlyMap<string, readonly Signature[]>,
): CelType {
  const key = isMethod ? `.${name}` : name;
  const result = (isMethod ? optionalResult(name, types) : operatorResult(name, types)) ??
    (own.get(key) ?? FUNCTIONS.get(key))?.find((signature) =>
      signature.types.length === types.length &&
      types.every(({ kind }, i) =>
        kind === "dyn" || signature.types[i] === "dyn" || kind === signature.types[i]
      )
    )?.result;
  if (result !== undefined) return result;
  const shown = types.map(showType).join(", ");
  const isMixed = types.some(({ kind }) => kind === "uint") &&
    types.some(({ kind }) => kind === "int");
  const hint = isMixed ? "; an integer used with a size needs the suffix u, such as 10u * GB" : "";
  throw new Error(`found no matching overload for '${name}' applied to '(${shown})'${hint}`);
}

/** Whether one type is null and the other is an object type, which can be null. */
function isNullable(left: CelType, right: CelType): boolean {
  return (left.kind === "null" && right.kind === "object") ||
    (right.kind === "null" && left.kind === "object");
}

function operatorResult(name: string, types: readonly CelType[]): CelType | undefined {
  const [left = scalar("dyn"), right = scalar("dyn"), third = scalar("dyn")] = types;
  const isSame = isEqual(left, right);
  const known = left.kind === "dyn" ? right : left;
  switch (name) {
    case "_==_":
    case "_!=_":
      return isSame || isNullable(left, right) ? scalar("bool") : undefined;
    case "_?_:_":
      if (left.kind !== "bool" && left.kind !== "dyn") return undefined;
      return isEqual(right, third) ? (right.kind === "dyn" ? third : right) : undefined;
    case "@in":
      if (right.kind === "dyn") return scalar("bool");
      if (right.kind === "list") return isEqual(left, right.of) ? scalar("bool") : undefined;
      return right.kind === "map" && isEqual(left, right.key) ? scalar("bool") : undefined;
    case "_[_]":
      if (left.kind === "dyn") return left;
      if (left.kind === "list") return isEqual(right, scalar("int")) ? left.of : undefined;
      return left.kind === "map" && isEqual(left.key, right) ? left.of : undefined;
  }
  if (!isSame) return undefined;
  const isOne = (kinds: readonly string[]) => known.kind === "dyn" || kinds.includes(known.kind);
  if (COMPARISONS.includes(name)) return isOne(ORDERED) ? scalar("bool") : undefined;
  if (name === "_+_" && known.kind === "list") return known;
  const kinds = ARITHMETIC[name];
  return kinds !== undefined && isOne(kinds) ? known : undefined;
}

/** The result type of a method of an optional value. */
function optionalResult(name: string, types: readonly CelType[]): CelType | undefined {
  const [value, other] = types;
  if (value?.kind !== "optional") return undefined;
  switch (name) {
    case "hasValue":
      return scalar("bool");
    case "value":
      return value.of;
    case "or":
      return value;
    case "orValue":
      return other !== undefined && isEqual(value.of, other) ? value.of : undefined;
    default:
      return undefined;
  }
}
