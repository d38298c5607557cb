// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

/**
 * Checks the Talos resource kinds that the mirror reads late against the inputs that controllers
 * declare.
 */

import { deepStrictEqual } from "node:assert/strict";
import { declareControllers } from "../../scripts/declared_controllers.ts";
import { CACHED_KINDS, canWait } from "../../server/sessions/kinds.ts";

/** Lists the controllers that read a deferred kind, each with that kind. */
function readersOfWaiting(isMember: boolean): string[] {
  const waiting = CACHED_KINDS.filter((kind) => canWait(kind, { isMember, hasCopies: () => true }));
  const readers = declareControllers().flatMap(({ name, mapped }) =>
    waiting.filter(({ type }) => mapped.some((input) => input.type.type === type))
      .map(({ type }) => `${name} ${type.split(".")[0]}`)
  );
  return readers.sort();
}

const INVENTORY = [
  "machine.MachineStatusController MemoryModules",
  "machine.MachineStatusController Processors",
];

Deno.test("only the inventory controller reads deferred kinds of a cluster member", () => {
  deepStrictEqual(readersOfWaiting(true), INVENTORY);
});

// A controller in this list must reconcile only the members of clusters.
Deno.test("for a free machine, one more controller reads a deferred kind: services", () => {
  deepStrictEqual(readersOfWaiting(false).filter((reader) => !INVENTORY.includes(reader)), [
    "cluster.ClusterMachineStatusController Services",
  ]);
});
