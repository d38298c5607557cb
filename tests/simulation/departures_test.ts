// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual } from "node:assert/strict";
import { seeds } from "../../lib/base/testing_seed.ts";
import { simulateDepartures } from "./departures.ts";

/** The number of seeds that the test runs. */
const RUNS = 30;

Deno.test("machines leave and etcd keeps its quorum, under random faults", async () => {
  for (const seed of seeds(RUNS / 3, RUNS)) {
    deepStrictEqual(await simulateDepartures(seed), [], `replay with BATUTA_SEED=${seed}`);
  }
});
