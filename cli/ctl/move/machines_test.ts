// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { groupsOf } from "./machines.ts";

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
