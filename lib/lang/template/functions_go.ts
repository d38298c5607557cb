// SPDX-License-Identifier: AGPL-3.0-or-later

/** The built-in functions of Go's `text/template`. @module */

import { formatValue, sprint, sprintf } from "./format.ts";
import { FunctionError, type TemplateFunction } from "./template_function.ts";
import {
  bytesOf,
  compareStrings,
  integerOf,
  isList,
  isMap,
  isTrue,
  textOf,
  TypedInteger,
  typeName,
  type Value,
} from "./values.ts";

/** The kind of a value for comparisons. Integers of all sizes are one kind. */
function familyOf(value: Value): "int" | "float" | "string" | "bool" | undefined {
  if (integerOf(value) !== undefined) return "int";
  if (typeof value === "number") return "float";
  return typeof value === "string" ? "string" : typeof value === "boolean" ? "bool" : undefined;
}

const NOT_COMPARABLE = new FunctionError("the types of the arguments cannot be compared");

function isEqual(left: Value, right: Value): boolean | FunctionError {
  const [family, other] = [familyOf(left), familyOf(right)];
  if (family !== other) {
    return left !== null && right !== null ? NOT_COMPARABLE : false;
  }
  if (family === "int") return integerOf(left) === integerOf(right);
  if (family !== undefined) return left === right;
  return left === null || right === null ? left === right : NOT_COMPARABLE;
}

function equalsAny([left = null, ...others]: readonly Value[]): boolean | FunctionError {
  if (others.length === 0) return new FunctionError('"eq" needs at least two arguments');
  for (const other of others) {
    const equal = isEqual(left, other);
    if (equal !== false) return equal;
  }
  return false;
}

function isLess([left = null, right = null]: readonly Value[]): boolean | FunctionError {
  const family = familyOf(left);
  if (family === undefined || family === "bool" || family !== familyOf(right)) {
    return NOT_COMPARABLE;
  }
  if (typeof left === "string" && typeof right === "string") return compareStrings(left, right) < 0;
  if (typeof left === "number" && typeof right === "number") return left < right;
  return (integerOf(left) ?? 0n) < (integerOf(right) ?? 0n);
}

function isAtMost(values: readonly Value[]): boolean | FunctionError {
  const less = isLess(values);
  return less === false ? isEqual(values[0] ?? null, values[1] ?? null) : less;
}

function negated(result: boolean | FunctionError): boolean | FunctionError {
  return result instanceof FunctionError ? result : !result;
}

function lengthOf([value = null]: readonly Value[]): bigint | FunctionError {
  if (typeof value === "string") return BigInt(bytesOf(value).length);
  if (isList(value)) return BigInt(value.length);
  if (isMap(value)) return BigInt(Object.keys(value).length);
  return new FunctionError(`a value of type ${typeName(value)} has no length`);
}

function elementOf(value: Value, index: Value): Value | FunctionError {
  if (value === null) return new FunctionError('"index" cannot be applied to nil');
  if (isMap(value)) {
    if (typeof index !== "string") {
      return new FunctionError(`"index" needs a string as the key of a map`);
    }
    if (Object.hasOwn(value, index)) return value[index] ?? null;
    return typeName(value) === "map[string]string" ? "" : null;
  }
  if (!isList(value) && typeof value !== "string") {
    return new FunctionError(`"index" cannot be applied to a value of type ${typeName(value)}`);
  }
  const at = integerOf(index);
  if (at === undefined) {
    return new FunctionError(
      `"index" needs an integer as the index of a ${isList(value) ? "list" : "string"}`,
    );
  }
  const elements = isList(value) ? value : bytesOf(value);
  if (at < 0n || at >= BigInt(elements.length)) {
    return new FunctionError(`"index" is out of range: index ${at}, length ${elements.length}`);
  }
  const element = elements[Number(at)] ?? null;
  return typeof value === "string" ? new TypedInteger("uint8", BigInt(Number(element))) : element;
}

function indexInto([value = null, ...indexes]: readonly Value[]): Value | FunctionError {
  if (value === null) return new FunctionError('"index" cannot be applied to nil');
  let current: Value = value;
  for (const index of indexes) {
    const element = elementOf(current, index);
    if (element instanceof FunctionError) return element;
    current = element;
  }
  return current;
}

function sliceOf([value = null, ...bounds]: readonly Value[]): Value | FunctionError {
  if (typeof value !== "string" && !isList(value)) {
    return new FunctionError(`"slice" cannot be applied to a value of type ${typeName(value)}`);
  }
  if (bounds.length > (isList(value) ? 3 : 2)) {
    return new FunctionError('"slice" has too many bounds');
  }
  const elements = isList(value) ? value : bytesOf(value);
  const numbers = bounds.map(integerOf);
  let least = 0n;
  for (const number of numbers) {
    if (number === undefined) return new FunctionError('"slice" needs integers as bounds');
    if (number < least && number >= 0n) {
      return new FunctionError('"slice" has bounds in the wrong order');
    }
    if (number < 0n || number > BigInt(elements.length)) {
      return new FunctionError(
        `"slice" is out of range: index ${number}, length ${elements.length}`,
      );
    }
    least = number;
  }
  const [start = 0n, end = BigInt(elements.length)] = numbers;
  const cut = elements.slice(Number(start), Number(end));
  return cut instanceof Uint8Array ? textOf(cut) : cut;
}

const HTML: Readonly<Record<string, string>> = {
  "<": "&lt;",
  ">": "&gt;",
  "&": "&amp;",
  '"': "&#34;",
  "'": "&#39;",
  "\0": "\ufffd",
};

function textFor(values: readonly Value[]): string {
  return sprint(values.map((value) => value ?? "<no value>"));
}

function urlQuery(text: string): string {
  return encodeURIComponent(text.toWellFormed()).replace(/%20/g, "+")
    .replace(/[!'()*]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`);
}

/** The functions by name. */
export const GO_FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  and: { takes: ["any"], rest: "any", stopsAt: false, call: () => null },
  or: { takes: ["any"], rest: "any", stopsAt: true, call: () => null },
  not: { takes: ["any"], call: ([value = null]) => !isTrue(value) },
  len: { takes: ["any"], call: lengthOf },
  index: { takes: ["any"], rest: "any", call: indexInto },
  slice: { takes: ["any"], rest: "any", call: sliceOf },
  call: {
    takes: ["any"],
    rest: "any",
    call: () => new FunctionError('"call" is not supported: template data contains no functions'),
  },
  print: { takes: [], rest: "any", call: sprint },
  println: { takes: [], rest: "any", call: (values) => `${values.map(formatValue).join(" ")}\n` },
  printf: {
    takes: ["string"],
    rest: "any",
    call: ([format, ...values]) => sprintf(String(format), values),
  },
  html: {
    takes: [],
    rest: "any",
    // deno-lint-ignore no-control-regex -- a zero byte is replaced too.
    call: (values) => textFor(values).replace(/[<>&"'\x00]/g, (found) => HTML[found] ?? found),
  },
  urlquery: { takes: [], rest: "any", call: (values) => urlQuery(textFor(values)) },
  eq: { takes: ["any"], rest: "any", call: equalsAny },
  ne: { takes: ["any", "any"], call: (values) => negated(equalsAny(values)) },
  lt: { takes: ["any", "any"], call: isLess },
  le: { takes: ["any", "any"], call: isAtMost },
  gt: { takes: ["any", "any"], call: (values) => negated(isAtMost(values)) },
  ge: { takes: ["any", "any"], call: (values) => negated(isLess(values)) },
};
