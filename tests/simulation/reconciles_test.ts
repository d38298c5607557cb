// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { ok } from "node:assert/strict";
import { countReconciles, OPERATIONS, totalOf } from "./safety/reconciles.ts";

for (const [name, operation] of Object.entries(OPERATIONS)) {
  Deno.test(`one ${name} costs each worker no more reconciles in a larger set`, async () => {
    const [small, large] = [
      await countReconciles(operation, 4),
      await countReconciles(operation, 20),
    ];
    const causes = JSON.stringify([...large].sort((a, b) => b[1] - a[1]).slice(0, 5));
    ok(
      totalOf(large) <= 1.4 * totalOf(small),
      `${totalOf(small)}, then ${totalOf(large)}: ${causes}`,
    );
  });
}
