// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { simulateUntil } from "../simulation/simulate.ts";

const RUNS = 15;

Deno.test("upgrades by a server that is killed end, and no set has too many away", async () => {
  const seed = Number(Deno.env.get("SEED") ?? 1);
  // Said beforehand, so that a hang can be replayed too.
  Deno.stderr.writeSync(new TextEncoder().encode(`upgrades from seed ${seed}\n`));
  const series = await simulateUntil("upgrade", seed, { deadlineMs: Infinity, runs: RUNS });
  deepStrictEqual(series, { runs: RUNS, failure: undefined });
});
