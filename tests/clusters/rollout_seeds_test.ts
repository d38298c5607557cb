// SPDX-License-Identifier: AGPL-3.0-or-later

// The quick tests simulate for some seconds; here the number of runs is the same on every computer.

import { deepStrictEqual } from "node:assert/strict";
import { simulateUntil } from "../simulation/simulate.ts";

const RUNS = 100;

Deno.test("in 100 rollouts with a server that is killed, no set has too many away", async () => {
  const seed = Math.floor(Math.random() * 2 ** 31);
  // Said beforehand, so that a hang can be replayed too.
  Deno.stderr.writeSync(new TextEncoder().encode(`rollouts from seed ${seed}\n`));
  const series = await simulateUntil("rollout", seed, { deadlineMs: Infinity, runs: RUNS });
  deepStrictEqual(series, { runs: RUNS, failure: undefined });
});
