// SPDX-License-Identifier: AGPL-3.0-or-later

/** Repeats a computation only if one of the resources that it has read has changed. @module */

import { andThen, type Awaitable } from "../base/awaitable.ts";
import type { Reader } from "./reader.ts";
import type { ResourceType } from "./resource.ts";

type Version = { readonly metadata: object; readonly spec: object } | undefined;
type Answer = Version | readonly Version[];

/** The result of a computation, and the reads that it depends on. */
export interface Memo<T extends ResourceType, V> {
  readonly value: V;
  readonly reads: readonly (readonly [(reader: Reader<T>) => Awaitable<Answer>, Answer])[];
}

/** A state in this process returns the same objects until a resource is written. */
function isSame(left: Answer, right: Answer): boolean {
  if (left === undefined || right === undefined) return left === right;
  if ("spec" in left || "spec" in right) {
    return "spec" in left && "spec" in right && left.metadata === right.metadata &&
      left.spec === right.spec;
  }
  return left.length === right.length && left.every((each, at) => isSame(each, right[at]));
}

async function isCurrent<T extends ResourceType>(
  { reads }: Memo<T, unknown>,
  reader: Reader<T>,
): Promise<boolean> {
  for (const [read, answer] of reads) {
    const present = read(reader);
    if (!isSame(answer, present instanceof Promise ? await present : present)) return false;
  }
  return true;
}

/** Returns `last` if it is still valid. `compute` must depend on nothing but its reader. */
export async function memoize<T extends ResourceType, V>(
  last: Memo<T, V> | undefined,
  reader: Reader<T>,
  compute: (reader: Reader<T>) => Promise<V>,
): Promise<Memo<T, V>> {
  if (last !== undefined && await isCurrent(last, reader)) return last;
  const reads: Memo<T, V>["reads"][number][] = [];
  const record = <A extends Answer>(read: (reader: Reader<T>) => Awaitable<A>): Awaitable<A> =>
    andThen(read(reader), (answer) => (reads.push([read, answer]), answer));
  const value = await compute({
    find: (type, id) => record((each) => each.find(type, id)),
    list: (type, options) => record((each) => each.list(type, options)),
    get: async (type, id) => {
      await record((each) => each.find(type, id));
      return await reader.get(type, id);
    },
  });
  return { value, reads };
}
