// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok, strictEqual } from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { FieldIndex, FieldTracker, untracked } from "./field_tracking.ts";

type Fields = Readonly<Record<string, unknown>>;

const SAMPLES: readonly Fields[] = [
  Object.freeze({}),
  { a: "" },
  { a: "1" },
  { a: "1", b: "2" },
  { b: "2" },
  { a: [{ c: new Uint8Array([1]) }] },
  { a: [{ c: new Uint8Array([2]) }] },
];

const READS: readonly ((fields: Fields) => unknown)[] = [
  ({ a }) => a,
  (fields) => "a" in fields,
  (fields) => Object.hasOwn(fields, "a"),
  (fields) => ({ ...fields }),
  (fields) => Object.keys(fields).length,
  (fields) => JSON.stringify(fields),
  (fields) => isDeepStrictEqual(fields, { a: "1" }),
  (fields) => isDeepStrictEqual({}, fields),
  (fields) => [...Array(40).keys(), "b"].map((name) => fields[name]),
  untracked,
];

Deno.test("objects that are equal in the tracked fields give the same result", () => {
  for (const read of READS) {
    for (const before of SAMPLES) {
      const index = new FieldIndex();
      const tracker = new FieldTracker(index);
      const result = read(tracker.track(before));
      ok(index.isEqual(tracker.mask, before, structuredClone(before)));
      for (const after of SAMPLES.filter((each) => index.isEqual(tracker.mask, before, each))) {
        ok(isDeepStrictEqual(read(after), result), `${read}: ${Deno.inspect([before, after])}`);
      }
    }
  }
});

Deno.test("untracked() returns the original object", () => {
  const fields = { a: "1" };
  strictEqual(untracked(new FieldTracker(new FieldIndex()).track(fields)), fields);
  strictEqual(untracked(fields), fields);
});
