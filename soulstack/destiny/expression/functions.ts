// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines the functions that expressions can call in addition to standard CEL, and limits the work
 * of one evaluation.
 *
 * @module
 */

import {
  celEnv,
  celFunc,
  type CelInput,
  type CelList,
  celList,
  celMethod,
  CelScalar,
  type CelValue,
  isCelList,
  isCelMap,
  isCelUint,
  listType,
} from "@bufbuild/cel";
import { strings } from "@bufbuild/cel/ext";
import { toJson } from "@bufbuild/protobuf";
import { isReflectMessage } from "@bufbuild/protobuf/reflect";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { compileGlob } from "../../../lib/lang/glob.ts";
import { isList, isMap, sortedKeys, type Value } from "../../../lib/lang/template/values.ts";

const { BOOL, DOUBLE, DYN, INT, STRING } = CelScalar;

/** The limit on loop iterations, list items and string chunks in one evaluation. */
const MAX_STEPS = 2_000_000;
const CHARACTERS_PER_STEP = 32;
const MAX_DEPTH = 200;

/** The clock and the secret store that an evaluation uses. */
export interface EvaluationContext {
  readonly nowMs: number;
  readonly vault: (reference: string) => Value;
  /** Throws if the argument of the expression's `vault()` call with this index is not allowed. */
  readonly checkPath?: (index: number, parts: readonly string[]) => void;
  /** Replaces each computed string from which the expression builds another. */
  readonly mark?: (part: string) => string;
}

const EMPTY_CONTEXT: EvaluationContext = { nowMs: 0, vault: () => null };

// The library gives functions no context; evaluations are synchronous and never nest.
let outside = EMPTY_CONTEXT;
let stepsLeft = 0;

/** Runs `work` as one evaluation, with the given clock and secrets and a new step budget. */
export function withEvaluationContext<T>(given: EvaluationContext, work: () => T): T {
  [outside, stepsLeft] = [given, MAX_STEPS];
  try {
    return work();
  } finally {
    outside = EMPTY_CONTEXT;
  }
}

function spend(steps: number): void {
  stepsLeft -= steps;
  if (stepsLeft < 0) throw new Error(`it takes more than ${MAX_STEPS} steps`);
}

const converted = new WeakMap<object, CelInput>();

/** Converts a value for the CEL library. Maps are iterated in sorted key order. */
export function toCel(value: Value): CelInput {
  if (value === null || typeof value !== "object") return value;
  const made = converted.get(value) ??
    (isList(value)
      ? value.map(toCel)
      : isMap(value)
      ? new Map(sortedKeys(value).map((key) => [key, toCel(value[key] ?? null)]))
      : value.value);
  converted.set(value, made);
  return made;
}

/** Converts a CEL result to a value. Timestamps and durations become strings. */
export function fromCel(value: CelValue, depth = 0): Value {
  spend(typeof value === "string" ? 1 + value.length / CHARACTERS_PER_STEP : 1);
  if (depth > MAX_DEPTH) throw new Error(`its result has more than ${MAX_DEPTH} levels`);
  if (value === null || typeof value !== "object") return value;
  if (isCelUint(value)) return value.value;
  if (isCelList(value)) return [...value].map((item) => fromCel(item, depth + 1));
  if (isCelMap(value)) {
    return Object.fromEntries(
      [...value].map(([key, item]) => [String(fromCel(key)), fromCel(item, depth + 1)]),
    );
  }
  if (isReflectMessage(value)) return toJson(value.desc, value.message);
  throw new Error("it gives bytes or a type, which YAML does not have; use string()");
}

function merge(values: CelList): CelInput {
  const first = values.get(0);
  const maps = values.size === 1 && isCelList(first) ? first : values;
  return new Map([...maps].flatMap((map) => {
    if (!isCelMap(map)) throw new Error("merge() takes maps, or one list of maps");
    spend(map.size);
    return [...map];
  }));
}

const growing = new WeakMap<CelList, CelValue[]>();

/** Lets `map` and `filter` append to one array; the library would chain a list for each item. */
function append(sofar: CelList, more: CelList): CelList {
  const items = growing.get(sofar) ?? [...sofar];
  items.push(...more);
  const list = celList(items);
  growing.set(list, items);
  return list;
}

function joinPath(index: bigint, list: CelList): string {
  const parts = [...list];
  if (!parts.every((part) => typeof part === "string")) {
    throw new Error("the path of vault() must consist of strings");
  }
  outside.checkPath?.(Number(index), parts);
  return parts.join("");
}

function markPart(part: CelValue): CelValue {
  return typeof part === "string" ? outside.mark?.(part) ?? part : part;
}

function markParts(parts: CelValue, keepsEmptyStart = false): CelInput {
  if (!isCelList(parts)) return parts;
  return [...parts].map((part, at) => keepsEmptyStart && at === 0 && !part ? part : markPart(part));
}

const ARITHMETIC: Readonly<Record<string, (left: number, right: number) => number>> = {
  "_+_": (left, right) => left + right,
  "_-_": (left, right) => left - right,
  "_*_": (left, right) => left * right,
  "_/_": (left, right) => left / right,
};

const LIST = listType(DYN);

function contains(list: CelList, item: CelValue): boolean {
  return ENVIRONMENT.funcs.find("@in")?.call(0, undefined, [item, list]) === true;
}

/**
 * The CEL environment. Functions that start with `@` are internal: only `parse.ts` inserts them.
 */
export const ENVIRONMENT = celEnv({
  funcs: [
    ...strings,
    ...Object.entries(ARITHMETIC).flatMap(([name, work]) => [
      celFunc(name, [INT, DOUBLE], DOUBLE, (left, right) => work(Number(left), right)),
      celFunc(name, [DOUBLE, INT], DOUBLE, (left, right) => work(left, Number(right))),
    ]),
    celFunc("contains", [STRING, STRING], BOOL, (text, part) => text.includes(part)),
    celFunc("contains", [LIST, DYN], BOOL, contains),
    celMethod("contains", LIST, [DYN], BOOL, function (item) {
      return contains(this, item);
    }),
    celMethod("glob", STRING, [STRING], BOOL, function (pattern) {
      return compileGlob(pattern)?.(this) ?? false;
    }),
    celFunc("now", [], DYN, () => timestampFromMs(outside.nowMs)),
    celFunc("vault", [STRING], DYN, (reference) => toCel(outside.vault(reference))),
    celFunc("merge", [LIST], DYN, merge),
    celFunc("@path", [INT, LIST], STRING, joinPath),
    celFunc("@part", [DYN], DYN, markPart),
    celFunc("@parts", [DYN], DYN, (parts) => markParts(parts)),
    // An absolute path that was split at its slashes begins with an empty item.
    celFunc("@joined", [DYN], DYN, (parts) => markParts(parts, true)),
    celFunc("@append", [LIST, LIST], LIST, append),
    celFunc("@spend", [DYN], DYN, (value) => {
      if (isCelList(value) || isCelMap(value)) spend(value.size);
      else if (typeof value === "string" || value instanceof Uint8Array) {
        spend(value.length / CHARACTERS_PER_STEP);
      }
      return value;
    }),
  ],
});
