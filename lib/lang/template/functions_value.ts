// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sprig's template functions for selecting, converting and counting values. @module */

import { CodedError } from "../../base/errors.ts";
import { parseYaml } from "../yaml/parse.ts";
import { toValue } from "../yaml/value.ts";
import { sortedMap, writeYaml, type YamlValue } from "../yaml/write.ts";
import { formatValue } from "./format.ts";
import { readNumber } from "./numbers.ts";
import { FunctionError, type TemplateFunction } from "./template_function.ts";
import {
  integerOf,
  isList,
  isMap,
  isTrue,
  sortedKeys,
  TypedInteger,
  typeName,
  type Value,
} from "./values.ts";

/** Converts a value to an integer, including strings and floats; 0 if it cannot be converted. */
function toInteger(value: Value): bigint {
  const integer = integerOf(value);
  if (integer !== undefined) return integer;
  if (typeof value === "boolean") return value ? 1n : 0n;
  if (typeof value === "number") return Number.isFinite(value) ? BigInt(Math.trunc(value)) : 0n;
  if (typeof value !== "string") return 0n;
  const read = readNumber(value.replace(/\.0+$/, ""));
  return typeof read !== "string" && typeof read.value === "bigint" ? read.value : 0n;
}

/** `Number` alone would also take white space and the prefixes of other bases, which Go does not. */
const DECIMAL = /^[0-9.eE+-]+$/;

function toFraction(value: Value): number {
  const integer = integerOf(value);
  if (integer !== undefined) return Number(integer);
  if (typeof value === "boolean") return value ? 1 : 0;
  if (typeof value === "number") return value;
  if (typeof value !== "string" || !DECIMAL.test(value)) return 0;
  const read = Number(value);
  return Number.isFinite(read) ? read : 0;
}

function int64(value: bigint): TypedInteger {
  return new TypedInteger("int64", BigInt.asIntN(64, value));
}

function counting(
  takes: number,
  work: (left: bigint, right: bigint) => bigint | FunctionError,
  hasRest = false,
): TemplateFunction {
  return {
    takes: new Array<"any">(takes).fill("any"),
    ...hasRest ? { rest: "any" as const } : {},
    call: (values) => {
      let [result = 0n, ...others] = values.map(toInteger);
      for (const other of others) {
        const next = work(result, other);
        if (next instanceof FunctionError) return next;
        result = BigInt.asIntN(64, next);
      }
      return int64(result);
    },
  };
}

function dividing(work: (left: bigint, right: bigint) => bigint): TemplateFunction {
  return counting(
    2,
    (left, right) => right === 0n ? new FunctionError("division by zero") : work(left, right),
  );
}

const JSON_ESCAPES = /[<>&\u2028\u2029]/g;

function toJson(value: Value): string {
  if (isList(value)) return `[${value.map(toJson).join(",")}]`;
  if (isMap(value)) {
    const pairs = sortedKeys(value).map((key) => `${toJson(key)}:${toJson(value[key] ?? null)}`);
    return `{${pairs.join(",")}}`;
  }
  const integer = integerOf(value);
  if (integer !== undefined) return String(integer);
  return JSON.stringify(value).replace(
    JSON_ESCAPES,
    (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** Indents JSON text by two spaces, as Go's `MarshalIndent` does. */
function indentJson(json: string): string {
  let depth = 0;
  return json.replace(/"(?:[^"\\]+|\\.)*"|\[\]|\{\}|[[\]{},:]/g, (token) => {
    if (token.length > 1) return token;
    if (token === ":") return ": ";
    if (token === "]" || token === "}") return `\n${"  ".repeat(--depth)}${token}`;
    return `${token}\n${"  ".repeat(token === "," ? depth : ++depth)}`;
  });
}

function fromJson(text: string): Value {
  try {
    return JSON.parse(text) as Value;
  } catch {
    return null;
  }
}

function forYaml(value: Value): YamlValue {
  if (isList(value)) return value.map(forYaml);
  if (isMap(value)) {
    return sortedMap(Object.entries(value).map(([key, item]) => [key, forYaml(item)]));
  }
  return value instanceof TypedInteger ? value.value : value;
}

function toYaml(value: Value): string {
  return writeYaml(forYaml(value), { width: 2, hasFlushLists: true, oldWords: "double" }).slice(
    0,
    -1,
  );
}

function withIntegers(value: Value): Value {
  if (isList(value)) return value.map(withIntegers);
  if (!isMap(value)) return Number.isSafeInteger(value) ? BigInt(Number(value)) : value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, withIntegers(item)]));
}

function fromYaml(text: string): Value | FunctionError {
  try {
    const yaml = parseYaml(text);
    const [root] = yaml.roots;
    return root === undefined ? null : withIntegers(toValue(root.node, yaml) as Value);
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    return new FunctionError(`"fromYaml" got invalid YAML at line ${error.details["line"] ?? 1}`);
  }
}

function kindOf(value: Value): string {
  if (value === null) return "invalid";
  return isList(value) ? "slice" : isMap(value) ? "map" : typeName(value);
}

function onValue(change: (value: Value) => Value): TemplateFunction {
  return { takes: ["any"], call: ([value = null]) => change(value) };
}

/** The functions by name. */
export const VALUE_FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  default: {
    takes: ["any"],
    rest: "any",
    call: ([otherwise = null, given = null]) => isTrue(given) ? given : otherwise,
  },
  coalesce: { takes: [], rest: "any", call: (values) => values.find(isTrue) ?? null },
  empty: onValue((value) => !isTrue(value)),
  all: { takes: [], rest: "any", call: (values) => values.every(isTrue) },
  any: { takes: [], rest: "any", call: (values) => values.some(isTrue) },
  ternary: {
    takes: ["any", "any", "any"],
    call: ([yes = null, no = null, condition]) => {
      if (typeof condition === "boolean") return condition ? yes : no;
      return new FunctionError('the last argument of "ternary" must be true or false');
    },
  },
  required: {
    takes: ["string", "any"],
    call: ([message, value = null]) =>
      value === null || value === "" ? new FunctionError(String(message)) : value,
  },
  fail: { takes: ["string"], call: ([message]) => new FunctionError(String(message)) },
  kindOf: onValue(kindOf),
  kindIs: { takes: ["string", "any"], call: ([kind, value = null]) => kindOf(value) === kind },
  toString: onValue(formatValue),
  int: onValue(toInteger),
  int64: onValue((value) => int64(toInteger(value))),
  float64: onValue(toFraction),
  toJson: onValue(toJson),
  toPrettyJson: onValue((value) => indentJson(toJson(value))),
  fromJson: { takes: ["string"], call: ([text]) => fromJson(String(text)) },
  toYaml: onValue(toYaml),
  fromYaml: { takes: ["string"], call: ([text]) => fromYaml(String(text)) },
  add: counting(0, (left, right) => left + right, true),
  add1: onValue((value) => int64(toInteger(value) + 1n)),
  max: counting(1, (left, right) => left > right ? left : right, true),
  min: counting(1, (left, right) => left < right ? left : right, true),
  floor: onValue((value) => Math.floor(toFraction(value))),
  ceil: onValue((value) => Math.ceil(toFraction(value))),
  sub: counting(2, (left, right) => left - right),
  mul: counting(1, (left, right) => left * right, true),
  div: dividing((left, right) => left / right),
  mod: dividing((left, right) => left % right),
};
