// SPDX-License-Identifier: AGPL-3.0-or-later

import { partialDeepStrictEqual } from "node:assert/strict";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ownedNodes } from "./owned_nodes.ts";
import { migrateWithKills } from "./testing.ts";

Deno.test("a node from a class loses its owner, and keeps its labels", async () => {
  const labels = { rack: "a" };
  const state = await migrateWithKills(
    ownedNodes,
    (state) => putResource(state, MachineSetNode, { id: "m", labels, spec: {} }, "Allocator"),
  );
  partialDeepStrictEqual(peekResource(state, MachineSetNode, "m")?.metadata, { owner: "", labels });
});
