// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { openMemoryStore } from "../store/memory.ts";
import { newMetadata, selectionOf } from "../typed.ts";
import { createState } from "./core.ts";

const KIND = { namespace: "n", type: "t" };

Deno.test("a list by label stays sorted when resources come and go between reads", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const labels = { set: "workers" };
  const add = (id: string) =>
    state.create({
      metadata: { ...newMetadata(KIND, id), labels },
      protoSpec: new Uint8Array(),
      yamlSpec: "",
    });
  const ids = () => state.snapshot(KIND, selectionOf(labels)).map(({ metadata }) => metadata.id);
  for (const id of ["d", "b", "e"]) await add(id);
  deepStrictEqual(ids(), ["b", "d", "e"]);
  await add("a");
  deepStrictEqual(ids(), ["a", "b", "d", "e"]);
  await state.destroy({ ...KIND, id: "d" });
  deepStrictEqual(ids(), ["a", "b", "e"]);
  await add("c");
  deepStrictEqual(ids(), ["a", "b", "c", "e"]);
});
