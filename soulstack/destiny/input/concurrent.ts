// SPDX-License-Identifier: AGPL-3.0-or-later

/** Combines an operator's edit with the changes that others have made meanwhile. @module */

import { isList, isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { fieldOf, mapOf, showValue } from "../value.ts";
import { keyOf } from "./merge.ts";

/** The result of {@linkcode mergeEdits}. */
export interface Merged {
  readonly value: ValueMap;
  /** The paths of the values that both have changed, and differently. */
  readonly conflicts: readonly string[];
}

type Version = Value | undefined;
type Parts = ReadonlyMap<string, Value>;

function isSame(a: Version, b: Version): boolean {
  return showValue(a ?? null) === showValue(b ?? null);
}

/** Returns the items of a list by their `name` or `id`, if each has its own. */
function itemsOf(list: Version): Parts | undefined {
  if (list === undefined || !isList(list)) return undefined;
  const items = new Map(list.map((item) => [keyOf(item) ?? "", item]));
  return items.size === list.length && !items.has("") ? items : undefined;
}

/** Returns the keys in the others' order, with each new item of the edit after its predecessor. */
function orderOf(base: Parts, mine: Parts, theirs: Parts): string[] | undefined {
  const shared = (of: Parts, other: Parts) => [...of.keys()].filter((key) => other.has(key));
  if (!isSame(shared(base, mine), shared(mine, base))) return undefined;
  const keys = [...theirs.keys()];
  let at = 0;
  for (const key of mine.keys()) {
    if (!keys.includes(key)) keys.splice(at, 0, key);
    at = keys.indexOf(key) + 1;
  }
  return keys;
}

/**
 * Returns `current` with the values in which `edited` differs from `opened`. Objects are merged by
 * key, and lists by the `name` or `id` of their items. Any other value changes as a whole.
 */
export function mergeEdits(opened: ValueMap, edited: ValueMap, current: ValueMap): Merged {
  const conflicts: string[] = [];
  const merge = (base: Version, mine: Version, theirs: Version, path: string): Version => {
    if (isSame(base, mine)) return theirs;
    if (isSame(base, theirs) || isSame(mine, theirs)) return mine;
    if (isMap(mine ?? null) && isMap(theirs ?? null)) {
      const keys = Object.keys({ ...mapOf(theirs), ...mapOf(mine) });
      return Object.fromEntries(keys.flatMap((key) => {
        const [was, own, other] = [base, mine, theirs].map((each) => fieldOf(each, key));
        const value = merge(was, own, other, path ? `${path}.${key}` : key);
        return value === undefined ? [] : [[key, value]];
      }));
    }
    const [was, own, other] = [base ?? [], mine, theirs].map(itemsOf);
    const keys = was && own && other && orderOf(was, own, other);
    if (!keys) {
      conflicts.push(path);
      return mine;
    }
    // The path has no key of an item, which may be a secret.
    return keys.flatMap((key) =>
      merge(was.get(key), own.get(key), other.get(key), `${path}[]`) ?? []
    );
  };
  return { value: mapOf(merge(opened, edited, current, "")), conflicts: [...new Set(conflicts)] };
}
