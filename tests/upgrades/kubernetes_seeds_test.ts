// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { simulateSeeds } from "../simulation/simulate.ts";
import { simulateJoinDuringRevert } from "../simulation/rollouts/kubernetes_seeds.ts";
import { fullTest } from "../support/full_tier.ts";

fullTest(
  "Kubernetes upgrades respect the version skew and finish under random faults",
  () => simulateSeeds("kubernetes", 4),
);

Deno.test("a control plane that joins during a revert to another patch keeps the skew", async () => {
  deepStrictEqual((await simulateJoinDuringRevert()).problems, []);
});
