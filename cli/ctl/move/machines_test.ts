// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { groupsOf, returningGroupsOf } from "./machines.ts";

Deno.test("workers switch while both servers have a control plane", () => {
  assert.deepEqual(groupsOf({ controlPlanes: ["a", "b", "c"], workers: ["1", "2", "3"] }), [
    ["a"],
    ["1"],
    ["2", "3"],
    ["b"],
    ["c"],
  ]);
  assert.deepEqual(groupsOf({ controlPlanes: ["a"], workers: [] }), [["a"]]);
});

Deno.test("an abort returns the other machines before it waits for a lost one", async () => {
  const serverWith = async (...ids: string[]) => {
    const state = createState({ store: openMemoryStore() }, []);
    for (const id of ["a", "b", "1", "2"]) {
      await putResource(state, Machine, { id, spec: { connected: ids.includes(id) } });
    }
    return state;
  };
  const record = { controlPlanes: ["a", "b"], workers: ["1", "2"] };
  const target = await serverWith("a", "1");
  assert.deepEqual(
    await returningGroupsOf(record, [await serverWith("b", "2"), target]),
    groupsOf(record).reverse(),
  );
  assert.deepEqual(await returningGroupsOf(record, [await serverWith("b"), target]), [
    ["b"],
    ["1"],
    ["a"],
    ["2"],
  ]);
});
