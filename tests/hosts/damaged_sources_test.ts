// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { ok, strictEqual } from "node:assert";
import { seeds } from "../../lib/base/testing_seed.ts";
import { FULL_SERVICE, lintAndRun, tryDamaged } from "../../soulstack/destiny/testing_damage.ts";

Deno.test("corrupted sources are rejected with a position, or run to completion", () => {
  strictEqual(lintAndRun(FULL_SERVICE), "ran");
  for (const seed of seeds(1)) {
    const outcomes = tryDamaged(2500, seed);
    ok(
      outcomes.linted > 1250 && outcomes.refused > 10 && outcomes.ran > 100,
      `BATUTA_SEED=${seed} ${JSON.stringify(outcomes)}`,
    );
  }
});
