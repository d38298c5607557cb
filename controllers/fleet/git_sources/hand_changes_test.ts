// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { draftOf, newMetadata, type StateView } from "../../../lib/cosi/typed.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { findHandChange } from "./hand_changes.ts";

function setOf(machineCount: number) {
  const spec = { machineAllocation: { name: "pool", machineCount } };
  const draft = draftOf(MachineSet, newMetadata(MachineSet, "workers"), { spec });
  return { ...draft, source: { file: "a.yaml", line: 1 } };
}

Deno.test("a smaller size undoes a change by hand only if the set is larger than git had it", () => {
  const sizesAfter = (applied: number, stored: number, wanted: number) => {
    const { metadata, protoSpec } = setOf(stored);
    const state: StateView = {
      peek: () => new RawResource(metadata, protoSpec),
      snapshot: () => [],
    };
    const resource = setOf(wanted);
    const changes = [{ verb: "update" as const, resource }];
    return findHandChange(state, { resources: [resource] }, changes, { workers: applied })?.sizes;
  };
  deepStrictEqual(
    [sizesAfter(3, 4, 3), sizesAfter(3, 4, 2), sizesAfter(3, 3, 2), sizesAfter(3, 4, 5)],
    [{ workers: 4 }, { workers: 4 }, undefined, undefined],
  );
});
