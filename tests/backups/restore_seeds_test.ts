// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { simulateSeeds } from "../simulation/simulate.ts";
import { simulateRestore } from "../simulation/restores/restore.ts";

Deno.test("an empty machine that joins the old etcd while that is wiped is wiped again", async () => {
  deepStrictEqual((await simulateRestore(312403354)).problems, []);
});

for (const [name, runs] of [["restore", 40], ["rotation", 3]] as const) {
  Deno.test(`simulated ${name}s succeed although the server crashes at any step`, () =>
    simulateSeeds(name, runs));
}
