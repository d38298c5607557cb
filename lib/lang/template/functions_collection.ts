// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sprig's template functions for lists and maps. Unlike in Sprig, keys are always sorted and no
 * function changes its arguments, so the output is the same on every run.
 *
 * @module
 */

import { formatValue } from "./format.ts";
import { FunctionError, type ParameterType, type TemplateFunction } from "./template_function.ts";
import {
  asStringCollection,
  compareStrings,
  isList,
  isMap,
  isTrue,
  sortedKeys,
  typeName,
  type Value,
  type ValueMap,
} from "./values.ts";

/** The most items in a list that a function creates. */
const MAX_ITEMS = 1_000_000;

type List = readonly Value[];

function wrongType(wanted: string, value: Value): FunctionError {
  return new FunctionError(`the function needs a ${wanted}, but got ${typeName(value)}`);
}

function tooLong(): FunctionError {
  return new FunctionError(`a list may have at most ${MAX_ITEMS} items`);
}

/** Declares a function whose first argument is a list. */
function onList(
  work: (list: List, others: List) => Value | FunctionError,
  ...takes: ParameterType[]
): TemplateFunction {
  return {
    takes: ["any", ...takes],
    call: ([list = null, ...others]) => isList(list) ? work(list, others) : wrongType("list", list),
  };
}

/** Declares a function whose first argument is a map, and whose other arguments are keys. */
function onMap(
  work: (map: ValueMap, keys: readonly string[]) => Value,
  ...takes: "string"[]
): TemplateFunction {
  return {
    takes: ["any", ...takes],
    call: ([map = null, ...keys]) =>
      map === null || isMap(map) ? work(map ?? {}, keys.map(String)) : wrongType("map", map),
  };
}

function onMaps(work: (maps: readonly ValueMap[]) => Value): TemplateFunction {
  return {
    takes: ["any"],
    rest: "any",
    call: (values) => {
      const wrong = values.find((value) => value !== null && !isMap(value));
      return wrong === undefined ? work(values.filter(isMap)) : wrongType("map", wrong);
    },
  };
}

function findIn(map: Value | undefined, key: string): Value | undefined {
  return map !== undefined && isMap(map) && Object.hasOwn(map, key) ? map[key] : undefined;
}

/** Returns a text that is equal for equal values of the same type. */
function identityOf(value: Value): string {
  if (isList(value)) return `[${value.map(identityOf)}]`;
  if (!isMap(value)) return `${typeName(value)}${JSON.stringify(formatValue(value))}`;
  return `{${sortedKeys(value).map((key) => identityOf(key) + identityOf(value[key] ?? null))}}`;
}

function concat(lists: List): Value | FunctionError {
  const wrong = lists.find((list) => !isList(list));
  if (wrong !== undefined) return wrongType("list", wrong);
  const size = lists.filter(isList).reduce((sum, list) => sum + list.length, 0);
  return size > MAX_ITEMS ? tooLong() : lists.filter(isList).flatMap((list) => list);
}

function toStrings(value: Value): string[] {
  return (isList(value) ? value : [value]).filter((each) => each !== null).map(formatValue);
}

function countUp(start: number, stop: number, step: number): Value | FunctionError {
  const length = step === 0 ? 0 : Math.max(0, Math.ceil((stop - start) / step));
  if (length > MAX_ITEMS) return tooLong();
  return Array.from({ length }, (_, index) => BigInt(start + index * step));
}

/** Merges maps recursively. Without `overwrites`, only missing and empty values are replaced. */
function merge(into: ValueMap, from: ValueMap, overwrites: boolean): ValueMap {
  const entries = Object.entries(from).map(([key, value]) => {
    const old = findIn(into, key) ?? null;
    if (isMap(old) && isMap(value)) return [key, merge(old, value, overwrites)];
    return [key, overwrites || !isTrue(old) ? value : old];
  });
  return { ...into, ...Object.fromEntries(entries) };
}

function dig(values: List): Value | FunctionError {
  const [otherwise = null, map = null] = values.slice(-2);
  if (!isMap(map)) return wrongType("map", map);
  const found = values.slice(0, -2).map(String).reduce<Value | undefined>(findIn, map);
  return found === undefined ? otherwise : found;
}

function selecting(isKept: boolean): TemplateFunction {
  const select = (map: ValueMap, keys: readonly string[]) =>
    Object.fromEntries(Object.entries(map).filter(([key]) => keys.includes(key) === isKept));
  return { ...onMap(select), rest: "string" };
}

/** The functions by name. */
export const COLLECTION_FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  list: { takes: [], rest: "any", call: (values) => values },
  first: onList((list) => list[0] ?? null),
  last: onList((list) => list.at(-1) ?? null),
  rest: onList((list) => list.slice(1)),
  initial: onList((list) => list.slice(0, -1)),
  reverse: onList((list) => list.toReversed()),
  compact: onList((list) => list.filter(isTrue)),
  uniq: onList((list) => [...new Map(list.map((item) => [identityOf(item), item])).values()]),
  append: onList((list, more) => concat([list, more]), "any"),
  prepend: onList((list, more) => concat([more, list]), "any"),
  concat: { takes: [], rest: "any", call: concat },
  without: {
    ...onList((list, others) => {
      const unwanted = new Set(others.map(identityOf));
      return list.filter((item) => !unwanted.has(identityOf(item)));
    }),
    rest: "any",
  },
  has: {
    takes: ["any", "any"],
    call: ([item = null, list = null]) => {
      if (list === null) return false;
      return isList(list)
        ? list.map(identityOf).includes(identityOf(item))
        : wrongType("list", list);
    },
  },
  toStrings: { takes: ["any"], call: ([list = null]) => asStringCollection(toStrings(list)) },
  sortAlpha: {
    takes: ["any"],
    call: ([list = null]) => asStringCollection(toStrings(list).sort(compareStrings)),
  },
  until: { takes: ["int"], call: ([stop]) => countUp(0, Number(stop), Math.sign(Number(stop))) },
  untilStep: {
    takes: ["int", "int", "int"],
    call: ([start, stop, step]) => countUp(Number(start), Number(stop), Number(step)),
  },
  dict: {
    takes: [],
    rest: "any",
    call: (values) =>
      Object.fromEntries(
        values.flatMap((key, at) =>
          at % 2 === 0
            ? [[formatValue(key), at + 1 < values.length ? values[at + 1] ?? null : ""]]
            : []
        ),
      ),
  },
  hasKey: onMap((map, [key = ""]) => Object.hasOwn(map, key), "string"),
  get: onMap((map, [key = ""]) => Object.hasOwn(map, key) ? map[key] ?? null : "", "string"),
  dig: { takes: ["string", "any", "any"], rest: "any", call: dig },
  keys: onMaps((maps) => asStringCollection(maps.flatMap(sortedKeys))),
  values: onMap((map) => sortedKeys(map).map((key) => map[key] ?? null)),
  pick: selecting(true),
  omit: selecting(false),
  merge: onMaps((maps) => maps.reduce((into, from) => merge(into, from, false), {})),
  mergeOverwrite: onMaps((maps) => maps.reduce((into, from) => merge(into, from, true), {})),
};
