// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { StringValueSchema } from "@bufbuild/protobuf/wkt";
import { type Memo, memoize } from "./memo.ts";
import type { Reader } from "./reader.ts";
import type { Resource, ResourceType } from "./resource.ts";
import { fakeResource } from "./testing.ts";

const Note = {
  type: "Notes.test",
  namespace: "default",
  schema: StringValueSchema,
} as unknown as ResourceType;

Deno.test("a computation is repeated exactly when a resource that it has read changes", async () => {
  const notes = new Map<string, Resource<ResourceType>>();
  const put = (id: string) => notes.set(id, fakeResource(Note, id, {}));
  const reader = {
    find: (_type: unknown, id: string) => notes.get(id),
    list: () => Promise.resolve([...notes.values()].filter(({ metadata }) => metadata.id < "c")),
  } as unknown as Reader<ResourceType>;
  let [runs, last] = [0, undefined as Memo<ResourceType, number> | undefined];
  const countRunsAfter = async (change: () => unknown): Promise<number> => {
    change();
    last = await memoize(last, reader, async (own) => {
      await own.find(Note, "x");
      await own.list(Note);
      return ++runs;
    });
    return last.value;
  };
  const counts = [];
  for (const id of ["a", "unread", "x", "x", "unread", "a", "b"]) {
    counts.push(await countRunsAfter(() => put(id)));
  }
  for (const id of ["unread", "b", "x"]) counts.push(await countRunsAfter(() => notes.delete(id)));
  deepStrictEqual(counts, [1, 1, 2, 3, 3, 4, 5, 5, 6, 7]);
});
